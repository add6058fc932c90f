# SPDX-License-Identifier: Apache-2.0
"""Nodes with data directories that are restarted in turn, while clients write to them and follow them.

There is no separate observer, because a node that keeps running would also keep the cluster's configuration.
"""

import collections
import json
import signal
import threading

from client import Client
from support import GOFER, PATIENCE, Case, interrupt, wait_until

STORED = {f"k{number}": f"value {number}" for number in range(200)}
MAX_VALUE_SIZE = 2048
# Only the first process gets this file, so all later ones must learn its setting from the cluster.
CLUSTER_FILE = f"Cluster {{ MaxValueSize = {MAX_VALUE_SIZE} }}\n"


class Writer:
    """Counts up the key live/counter of a node until it is stopped."""

    def __init__(self, node, count):
        self.count = count
        self.failure = None
        self.is_done = threading.Event()
        self.thread = threading.Thread(target=self.run, args=(node.socket,), daemon=True)
        self.thread.start()

    def run(self, path):
        try:
            with Client(path) as client:
                while True:
                    answer = client.ask(verb="set", group="live", key="counter", type="int", value=self.count + 1)
                    assert "error" not in answer, answer
                    self.count += 1
                    if self.is_done.wait(0.02):
                        return
        except (AssertionError, OSError) as error:
            self.failure = error

    def stop(self):
        """Returns the last value that was written."""
        self.is_done.set()
        self.thread.join()
        assert self.failure is None, self.failure
        return self.count


class RollingCase(Case):
    def setUp(self):
        super().setUp()
        self.nodes, self.writers = {}, {}
        self.counters = collections.Counter()
        # The gossip addresses of the running members. A restarted member has a new port.
        self.addresses = {}
        # (node, its `gofer watch`, its `gofer events`) for every process so far.
        self.followers = []
        self.addCleanup(self.stop_writers)

    def start(self, name, executable=GOFER):
        """Starts a node, and returns as soon as it is synced and followed."""
        arguments = ["--data-directory", str(self.place.folder / name), "--tag", f"name={name}"]
        options = {"executable": executable}
        if self.addresses:
            seeds = [word for address in self.addresses.values() for word in ("--seed", address)]
            node = self.place.launch(name, "--node-port", "0", *seeds, *arguments, **options)
        else:
            node = self.place.found(name, "--cluster-config", self.place.file("cluster.conf", CLUSTER_FILE), *arguments, **options)
        self.nodes[name], self.addresses[name] = node, node.address
        node.expect("node started")
        watch, events = self.place.stream(node, "watch"), self.place.stream(node, "events")
        self.followers.append((node, watch, events))
        self.writers[name] = Writer(node, self.counters[name])
        self.assert_exit(node.ask("wait", "--synced", "--timeout", f"{PATIENCE}s", seconds=2 * PATIENCE), 0)
        watch.expect('"event":"set"')
        events.expect('"event":"snapshot"')
        return node

    def stop(self, name):
        if name in self.writers:
            self.counters[name] = self.writers.pop(name).stop()
        node = self.nodes.pop(name)
        del self.addresses[name]
        self.assertEqual(interrupt(node, signal.SIGTERM), 0, node.text)

    def stop_writers(self):
        while self.writers:
            name, writer = self.writers.popitem()
            self.counters[name] = writer.stop()

    def store_values(self, node):
        lines = "".join(json.dumps({"group": "stored", "key": key, "value": value}) + "\n" for key, value in STORED.items())
        self.assert_exit(node.ask("set", "--batch", data=lines.encode()), 0)

    def settings_of(self, node):
        return {entry["key"]: entry["value"] for entry in node.ask("config", "show", "--json").json["entries"]}

    def change_setting(self, key, value):
        """Changes a setting on the first node. Returns all settings, once every node has them."""
        first = next(iter(self.nodes.values()))
        self.assert_exit(first.ask("config", "set", key, value), 0)
        settings = self.settings_of(first)
        self.assertEqual((settings[key], settings["Cluster.MaxValueSize"]), (value, "2KiB"))
        wait_until(lambda: all(self.settings_of(node) == settings for node in self.nodes.values()), "all nodes have the settings")
        return settings

    def assert_settings(self, node, settings):
        self.assertEqual(settings.items() - self.settings_of(node).items(), set(), f"{node.name} lacks these settings")
        with Client(node.socket) as client:
            answer = client.ask(verb="set", group="large", key="k", value="x" * (MAX_VALUE_SIZE + 1))
        self.assertEqual(answer.get("error", {}).get("code"), "value_size", node.name)

    def wait_for_values(self):
        """Stops the writers. Then every node, and its watcher, must reach all stored values and the last counters."""
        self.stop_writers()
        expected = {(name, "stored", key): value for name in self.counters for key, value in STORED.items()}
        expected |= {(name, "live", "counter"): count for name, count in self.counters.items()}

        def differences(items):
            found = {(item["node"], item["group"], item["key"]): item.get("value") for item in items}
            return sorted(found.items() ^ expected.items(), key=str)[:10]

        for node, watch, _ in self.followers:
            if node.is_running:

                def wrong(node=node, watch=watch):
                    listed = map(json.loads, node.ask("list", "--json").output.splitlines())
                    return differences(listed) + differences(item for _, item in watch.items())

                wait_until(lambda: not wrong(), lambda node=node: f"{node.name} has all values: {wrong()}")

    def deletions(self):
        """The numbers of deletions by (observing node, owner)."""
        found = ((node, item) for node, watch, _ in self.followers for _, item in watch.items())
        return collections.Counter((node, item["node"]) for node, item in found if item.get("event") == "deleted")

    def member_events(self):
        """Triples of the observing node's name, the event and the member."""
        found = ((node, item) for node, _, events in self.followers for _, item in events.items())
        return [(node.name, item["event"], item["member"]) for node, item in found if "member" in item]

    def assert_no_deaths(self):
        self.assertEqual([entry for entry in self.member_events() if entry[2]["status"] == "dead"], [])
