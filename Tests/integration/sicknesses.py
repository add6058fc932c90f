# SPDX-License-Identifier: Apache-2.0
"""The ways in which a member can half work. Each acts on the sick member of a `SickClusterCase`, until the test ends."""

import itertools
import os
import pathlib
import resource
import signal

from support import interrupt, wait_until


class Sickness:
    """The control: the member stays healthy."""

    #: Whether the member may send no state for 10 s, so that a sync must give up on it.
    blocks_state = False

    def __init__(self, case):
        self.case = case
        self.host = case.sick

    @property
    def node(self):
        return self.case.nodes[self.host]

    def prepare(self):
        """Runs before the node starts. Returns the words before its command."""
        return []

    def begin(self):
        pass

    def drop(self, match, sides=("iifname", "oifname")):
        """The switch drops the host's packets that match. "iifname" selects those that the host sends."""
        self.case.network.cut(*(f'{side} "h{self.host}" ether type ip {match} drop' for side in sides))

    def alternate(self, *phases):
        """Repeats the phases, each of which is an action and the seconds that follow it."""

        def repeat():
            for action, seconds in itertools.cycle(phases):
                action()
                if self.case.is_over.wait(seconds):
                    return

        self.case.in_background(repeat)


class MTUHole(Sickness):
    blocks_state = True

    def begin(self):
        self.drop("meta length > 1200")


class SlowLink(Sickness):
    """400 kbit/s in each direction. The files that the member fetches can fill that, so that a new link gets nothing through."""

    blocks_state = True

    def begin(self):
        shaper = "root tbf rate 400kbit burst 16k latency 100ms"
        self.case.run_in(self.case.network.switch, f"tc qdisc add dev h{self.host} {shaper}")
        self.case.run_in(self.case.network.namespace(self.host), f"tc qdisc add dev eth0 {shaper}")


class PacketLoss(Sickness):
    def begin(self):
        self.drop("numgen random mod 100 < 30")


class NoDialsIn(Sickness):
    """Open connections keep working."""

    side = "oifname"

    def begin(self):
        self.drop("tcp flags & (syn | ack) == syn", [self.side])


class NoDialsOut(NoDialsIn):
    side = "iifname"


class Starved(Sickness):
    """Like a container that gets a tenth of a core."""

    stopped_seconds = 0.9
    running_seconds = 0.1

    def begin(self):
        self.alternate(
            (lambda: self.node.popen.send_signal(signal.SIGSTOP), self.stopped_seconds),
            (lambda: self.node.popen.send_signal(signal.SIGCONT), self.running_seconds),
        )


class LongPauses(Starved):
    stopped_seconds = 8
    running_seconds = 4


class CrashLoop(Sickness):
    def crash(self):
        self.node.kill()

    def begin(self):
        self.alternate((self.crash, 2), (lambda: self.case.launch_member(self.host), 3))


class FlappingLink(Sickness):
    def set_link(self, state):
        self.case.run_in(self.case.network.switch, f"ip link set h{self.host} {state}")

    def begin(self):
        self.alternate((lambda: self.set_link("down"), 3), (lambda: self.set_link("up"), 3))


class HungDisk(Sickness):
    """The data directory is on a FUSE file system whose process stops."""

    def prepare(self):
        disk = self.case.disk
        for name in ("backing", "data"):
            (disk.view / name).mkdir(mode=0o700)
        # It starts before the node, so the cleanup kills it first. A node cannot end while it waits for the file system.
        bindfs = ["bindfs", "-f", str(disk.path / "backing"), str(disk.path / "data")]
        self.file_system = self.case.place.run(["setpriv", "--pdeathsig", "KILL", *disk.within, *bindfs])
        wait_until(lambda: (disk.view / "data").is_mount() or not self.file_system.is_running, "bindfs is mounted")
        if not self.file_system.is_running:
            self.case.skipTest(f"cannot mount a FUSE file system: {self.file_system.text}")
        return []

    def begin(self):
        self.file_system.send(signal.SIGSTOP)


class FullDisk(Sickness):
    def begin(self):
        self.case.disk.fill()


class NoDescriptors(Sickness):
    def begin(self):
        pid = self.node.popen.pid
        used = {int(name) for name in os.listdir(f"/proc/{pid}/fd")}
        first_free = next(number for number in itertools.count() if number not in used)
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (first_free, first_free))


class WrongClock(Sickness):
    """The time of day jumps ahead by two hours."""

    def prepare(self):
        libraries = sorted(pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        self.case.assertTrue(libraries, "this test needs the package libfaketime")
        self.offset_file = self.case.place.file("clock-offset", "+0\n")
        return [
            "env", f"LD_PRELOAD={libraries[0]}", f"FAKETIME_TIMESTAMP_FILE={self.offset_file}", "FAKETIME_CACHE_DURATION=1",
            "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0",
        ]

    def begin(self):
        # The library may read the file at any moment, so it must never be empty.
        os.replace(self.case.place.file("next-clock-offset", "+2h\n"), self.offset_file)


class WrongKey(Sickness):
    """The member leaves, and returns with the key of another cluster."""

    def begin(self):
        interrupt(self.node)
        self.case.launch_member(self.host, key=self.case.new_key("other-key"))
