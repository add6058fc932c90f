# SPDX-License-Identifier: Apache-2.0
"""What the healthy members do beside a sick one. An operation returns its worst figure, in seconds unless it says otherwise."""

import filecmp
import json
import pathlib
import re
import signal
import subprocess
import time

from dns_support import dig
from sick_cluster import DNS_PORT, TOMBSTONE_LIMIT, TRIES, SickClusterCase
from support import GOFER, PATIENCE, interrupt, wait_until
from tls_support import request

SETTINGS = (("Cluster.MaxSharedKeys", "200001"), ("Cluster.PaWindowSize", "101"), ("Cluster.DeltaLimit", "101"))


def timed(action):
    def operation(self, *arguments):
        begin = time.monotonic()
        action(self, *arguments)
        return time.monotonic() - begin

    return operation


def tried_repeatedly(operation):
    """The tries begin 4 s apart, so that one of them meets a sickness that comes and goes."""

    def worst(self):
        def attempt(turn):
            time.sleep(4 * turn)
            return operation(self, turn)

        return max(self.at_once(attempt, TRIES))

    return worst


class OperationsCase(SickClusterCase):
    #: How long `own_delay` writes.
    own_seconds = 30

    def command(self, host, *words):
        self.assert_exit(self.nodes[host].ask(*words, "--timeout", f"{PATIENCE:g}s", seconds=PATIENCE + 10), 0)

    def command_for_all(self, *words):
        """A command that needs every member may fail, if it blames only the sick one."""
        answer = self.nodes[self.writer].ask(*words)
        if answer.code != 0:
            blamed = set(re.findall(r"\bh\d+\b", answer.error)) - self.names([self.writer])
            self.assertEqual(blamed, self.names([self.sick]), answer)

    def wait_for_healthy(self, condition, what):
        for host in self.healthy:
            wait_until(lambda h=host: condition(h), f"h{host} {what}", interval=0.1)

    # An idle cluster

    def highest_rate(self, counter):
        before = {host: (counter(host), time.monotonic()) for host in self.healthy}
        time.sleep(8)
        return max((counter(host) - count) / (time.monotonic() - when) for host, (count, when) in before.items())

    def idle_cpu(self):
        """Milliseconds for each second."""

        def milliseconds(host):
            threads = pathlib.Path(f"/proc/{self.nodes[host].popen.pid}/task").glob("*/schedstat")
            return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e6

        return self.highest_rate(milliseconds)

    def idle_traffic(self):
        """Kilobytes for each second."""
        return self.highest_rate(lambda host: self.ask(host, "info")["traffic"]["bytes_sent"] / 1000)

    # Commands

    @tried_repeatedly
    @timed
    def wait_majority(self, turn):
        self.command(self.writer, "shared", "set", "flags", f"majority-{turn}", "x" * 2000, "--wait", "majority")

    @tried_repeatedly
    @timed
    def wait_2(self, turn):
        self.command(self.writer, "shared", "set", "flags", f"two-{turn}", "x" * 2000, "--wait", "2")

    @tried_repeatedly
    @timed
    def wait_all(self, turn):
        self.command_for_all("shared", "set", "flags", f"all-{turn}", "on", "--wait", "all", "--timeout", "4s")

    def time_handlers(self, kind, turn):
        """The command may wait longer for the sick member, so the handlers' files give the time."""
        payload = f"{kind}-{turn}"
        marks = {host: self.marks / f"h{host}.{payload}" for host in self.healthy}
        begin = time.time()
        self.command_for_all(kind, "mark", payload, "--timeout", "4s")
        self.wait_for_healthy(lambda host: marks[host].exists(), f"has handled {payload}")
        return max(mark.stat().st_mtime for mark in marks.values()) - begin

    @tried_repeatedly
    def event(self, turn):
        return self.time_handlers("event", turn)

    @tried_repeatedly
    def query(self, turn):
        return self.time_handlers("query", turn)

    @tried_repeatedly
    @timed
    def config_set(self, turn):
        def is_applied(host):
            return SETTINGS[turn] in {(entry["key"], entry["value"]) for entry in self.ask(host, "config_show")["entries"]}

        self.command(self.writer, "config", "set", *SETTINGS[turn])
        self.wait_for_healthy(is_applied, f"has the setting {SETTINGS[turn]}")

    def is_writer_in_dns(self, service):
        reply = dig(DNS_PORT, f"{service}.service.gofer", within=self.network.inside(self.reader))
        self.assertIn(reply.status, ("NOERROR", "NXDOMAIN"), reply)
        return self.network.address(self.writer) in reply.data

    @tried_repeatedly
    @timed
    def service_to_dns(self, turn):
        self.command(self.writer, "services", "add", f"new{turn}={9000 + turn}")
        wait_until(lambda: self.is_writer_in_dns(f"new{turn}"), f"new{turn} is in DNS", interval=0.1)

    @tried_repeatedly
    @timed
    def strict_drain(self, turn):
        self.command_for_all("services", "drain", f"api{turn}", "--strict")
        wait_until(lambda: not self.is_writer_in_dns(f"api{turn}"), f"the drained api{turn} has left DNS", interval=0.1)

    @tried_repeatedly
    @timed
    def backup(self, turn):
        self.command(self.reader, "backup", self.place.folder / f"backup-{turn}.tar")

    @tried_repeatedly
    @timed
    def file_put(self, turn):
        self.command(self.writer, "file", "put", self.new_file(f"fresh-{turn}"), "--wait", "majority")

    @tried_repeatedly
    @timed
    def file_get(self, turn):
        copy = self.place.folder / f"copy-{turn}"
        self.command(self.reader, "file", "get", f"old-{turn}", copy)
        self.assertTrue(filecmp.cmp(self.place.folder / f"old-{turn}", copy, shallow=False))

    @timed
    def purge(self):
        def has_deleted(host):
            answer = self.nodes[host].ask("shared", "list", "sessions")
            return answer.code == 0 and "open" not in answer.output

        self.command(self.writer, "shared", "delete", "sessions", "--all")
        self.wait_for_healthy(has_deleted, "has deleted the sessions")
        self.wait_for_healthy(lambda host: self.ask(host, "info")["shared"]["tombstones"] <= TOMBSTONE_LIMIT, "has purged the tombstones")

    # Members that come and go

    def time_join(self, name, host, seeds):
        begin = time.monotonic()
        node = self.launch_node(name, host, seeds)
        try:
            self.wait_for_sync(node)
            return time.monotonic() - begin
        finally:
            interrupt(node)

    def join(self):
        return self.time_join("new-1", self.size + 1, [self.writer])

    def join_sick_seed(self):
        return self.time_join("new-2", self.size + 2, [self.sick, self.writer])

    @timed
    def leave(self):
        def has_noticed(host):
            return host == self.restarted or self.member(host, self.restarted)["status"] == "left"

        interrupt(self.nodes[self.restarted])
        self.wait_for_healthy(has_noticed, f"knows that h{self.restarted} has left")

    def restart(self):
        """One step of a rolling restart."""
        if self.nodes[self.restarted].is_running:
            interrupt(self.nodes[self.restarted], signal.SIGUSR2)
        begin = time.monotonic()
        self.launch_member(self.restarted)
        self.wait_for_start(self.nodes[self.restarted])
        self.listen(self.restarted)
        self.command(self.restarted, "wait", "--synced", "--service", "web", "--own")
        return time.monotonic() - begin

    def many_restarts(self):
        """A sync can depend on the order of two frames. Short-lived members before each restart vary that order."""
        times = []
        for turn in range(25):
            self.at_once(lambda free, t=turn: self.time_join(f"job-{t}-{free}", self.size + free, [self.writer]), (1, 2))
            self.leave()
            times.append(self.restart())
        return max(times)

    # A steady writer

    def time_writes(self, command, seconds, verb, **fields):
        """Writes 200 keys of 2 kB a second. Returns the longest time that the last key of a second took to reach the reader."""
        words = [GOFER, *command, "--batch", "--timeout", "60s", "--node", self.nodes[self.writer].socket]
        batch = self.place.run(words, stdin=subprocess.PIPE)
        begin = time.monotonic()

        def sleep_until(tenth):
            due = begin + tenth / 10
            time.sleep(max(due - time.monotonic(), 0))
            return due

        def write():
            for tenth in range(10 * seconds):
                sleep_until(tenth)
                batch.say("\n".join(json.dumps({"group": "load", "key": f"{tenth}-{key}", "value": "x" * 2000}) for key in range(20)))

        def delay(tenth):
            def has_arrived():
                return "value" in request(self.nodes[self.reader], verb, group="load", key=f"{tenth}-19", **fields)

            written = sleep_until(tenth)
            wait_until(has_arrived, lambda: f"the writes after {tenth / 10} s have arrived: {batch.text[-500:]}", interval=0.05)
            return time.monotonic() - written

        self.threads.submit(write)
        try:
            return max(delay(tenth) for tenth in range(9, 10 * seconds, 10))
        finally:
            batch.kill()

    def own_delay(self):
        return self.time_writes(["set"], self.own_seconds, "get", node=f"h{self.writer}")

    def shared_delay(self):
        return self.time_writes(["shared", "set"], 10, "shared_get")

    # The whole run

    def suspicion(self):
        """No healthy member was declared dead. Returns the longest time for which one was suspect."""
        self.assert_deaths(dict.fromkeys(self.healthy, [self.sick]))
        longest = 0
        for _, stream in [*self.streams.items(), *self.former]:
            since = {}
            for when, item in stream.items():
                name = item.get("member", {}).get("name")
                if name not in self.names(self.healthy):
                    continue
                if item["member"]["status"] == "suspect":
                    since.setdefault(name, when)
                elif name in since:
                    longest = max(longest, when - since.pop(name))
            if since and stream.is_running:
                longest = max(longest, time.monotonic() - min(since.values()))
        return longest
