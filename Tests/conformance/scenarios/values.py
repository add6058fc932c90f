# SPDX-License-Identifier: Apache-2.0
"""Values: types, expiry, order, watches, and the data directory."""

import signal
import sys
import time

from members import Scenario, to_word


def extremes(name):
    """Two extreme values of every type, by group and type."""
    pairs = {
        "string": ("", f"{name} é🐹"),
        "bytes": (b"", b"\x00\xff\x80\x00"),
        "float64": (-5e-324, sys.float_info.max),
        "bool": (False, True),
        "int": (-(2**63), 2**63 - 1),
    }
    for bits in (8, 16, 32, 64):
        pairs[f"int{bits}"] = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)
        pairs[f"uint{bits}"] = (0, 2**bits - 1)
    return {(group, kind): value for kind, pair in pairs.items() for group, value in zip(("low", "high"), pair, strict=True)}


def exchange_extremes(case, members):
    """Every member writes its extremes, and reads those of all."""
    for owner in members:
        for (group, kind), value in extremes(owner.name).items():
            owner.set(group, kind, value, kind)
    for reader in members:
        for owner in members:
            for (group, kind), value in extremes(owner.name).items():
                reader.expect_value(owner.name, group, kind, value)
                case.assertEqual(reader.get(owner.name, group, kind), (kind, value))


def write_all(member, keys):
    """Sets empty strings in the group g, without a round trip for each."""
    for number in [member.begin("set", "g", key, "string", "", 0) for key in keys]:
        member.result(number)


class Values(Scenario):
    feature = "values of all types"

    def test_the_extremes_of_every_type_travel_both_ways(self):
        self.assertEqual(len(extremes("")), 2 * 13)
        exchange_extremes(self, self.pair())

    def test_a_node_reads_its_writes_at_once_and_a_delete_spreads(self):
        subject, peer = self.pair()
        for value in ("first", "second"):
            subject.set("g", "k", value)
            self.assertEqual(subject.value("subject", "g", "k"), value)
        peer.expect_value("subject", "g", "k", "second")
        subject.do("delete", "g", "k")
        self.assert_refused("not-found", subject.get, "subject", "g", "k")
        peer.expect_value("subject", "g", "k", None)
        self.assert_refused("unknown-node", subject.get, "nobody", "g", "k")
        self.assert_refused("group-size", subject.set, "system", "k", "reserved")


class Expiry(Scenario):
    feature = "values that expire"

    def test_a_value_expires_everywhere_and_not_early(self):
        subject, peer = self.pair()
        peer.do("watch", "g")
        begin = time.monotonic()
        subject.set("g", "lasting", "v", ttl_ms=3_600_000)
        subject.set("g", "brief", "v", ttl_ms=2000)
        peer.expect_change("subject", "brief", None)
        self.assertGreater(time.monotonic() - begin, 1.9)
        subject.expect_value("subject", "g", "brief", None)
        self.assertEqual([member.value("subject", "g", "lasting") for member in (subject, peer)], ["v", "v"])

    def test_a_watch_reports_the_expiry_of_a_departed_owners_value(self):
        subject = self.subject()
        subject.do("watch", "g")
        leaves, crashes = self.peer(subject, "leaves"), self.peer(subject, "crashes")
        for owner, end in ((leaves, leaves.leave), (crashes, crashes.kill)):
            owner.set("g", "lease", "v", ttl_ms=3000)
            subject.expect_change(owner.name, "lease", "v")
            end()
        for owner in ("leaves", "crashes"):
            subject.expect_change(owner, "lease", None)
            self.assertIsNone(subject.value(owner, "g", "lease"))


class OwnSize(Scenario):
    feature = "values of all types"

    def test_a_write_beyond_the_size_limit_names_it_and_a_deletion_makes_room(self):
        limit = self.place.file("cluster.conf", "Cluster.MaxOwnSize = 1KiB\n")
        subject = self.subject(self.place.found("founder", "--cluster-config", limit))
        subject.set("g", "first", "x" * 600)
        message = self.assert_refused("too-many-keys", subject.set, "g", "second", "x" * 600).message
        # The typed setters of C return only a code.
        self.assertIn("MaxOwnSize" if self.language == "c" else "the limit is 1024 (Cluster.MaxOwnSize)", message)
        subject.do("delete", "g", "first")
        subject.set("g", "second", "x" * 600)


class OrderedWrites(Scenario):
    feature = "ordered writes"

    def test_an_ordered_write_does_not_overtake_a_backlog(self):
        # In this mode a node is always paced, here to at most 100 changes a second.
        paced = "Cluster {\nGossipMode = PAPER\nGossipInterval = 50ms\nDeltaLimit = 5\nFlowStep = 10\nFlowUnderCount = 1\n}\n"
        founder = self.place.found("founder", "--cluster-config", self.place.file("cluster.conf", paced))
        subject, peer = self.subject(founder), self.peer(founder)
        peer.do("watch", "g")
        write_all(subject, [f"backlog{number}" for number in range(300)])
        # A plain write would take over the place of this one in the backlog.
        subject.set("g", "index", "old")
        parts = {f"part{number}" for number in range(20)}
        write_all(subject, parts)
        subject.do("set-ordered", "g", "index", to_word("new"))
        peer.expect_change("subject", "index", "new")
        changes = peer.changes()
        self.assertLessEqual(parts, {key for _, key, _ in changes[: changes.index(("subject", "index", "new"))]})


class Watches(Scenario):
    feature = "watches"

    def test_a_watch_has_the_current_values_and_then_the_changes_of_its_group(self):
        subject, peer = self.pair()
        peer.set("g", "k", "before")
        subject.expect_value("peer", "g", "k", "before")
        subject.do("watch", "g")
        subject.expect_change("peer", "k", "before")
        peer.set("other", "unwatched", "v")
        peer.set("g", "k", "after")
        subject.expect_change("peer", "k", "after")
        peer.do("delete", "g", "k")
        subject.expect_change("peer", "k", None)
        subject.set("g", "own", "v")
        subject.expect_change("subject", "own", "v")
        # A value may come twice at the start of a watch.
        expected = [("peer", "k", "before"), ("peer", "k", "after"), ("peer", "k", None), ("subject", "own", "v")]
        self.assertEqual(list(dict.fromkeys(subject.changes())), expected)

    def test_a_restart_is_invisible_with_a_data_directory_and_deletes_values_without(self):
        folder, keys = self.place.folder / "data", [f"k{number}" for number in range(500)]
        subject = self.subject()
        peer = self.peer(subject, DataDirectory=folder)
        write_all(peer, keys)
        self.assertEqual(peer.receipt("g", keys[-1]), {"subject": b""})
        # The watch begins with versions of the first generation, which later changes must not be compared with.
        subject.do("watch", "g")
        subject.until(lambda: {key for _, key, _ in subject.changes()} == set(keys), "has reported every value")
        peer.set("g", "marker", "first")
        subject.expect_change("peer", "marker", "first")
        before, expected = len(subject.changes()), []
        for end in ("leave", "kill"):
            peer.do("flush")
            getattr(peer, end)()
            peer = self.peer(Seeds=subject.address, DataDirectory=folder)
            # The second marker is written after the hand-over, so it follows all of its events.
            for marker in (f"first after {end}", f"second after {end}"):
                peer.set("g", "marker", marker)
                expected.append(("peer", "marker", marker))
                subject.until(lambda: subject.get("peer", "g", "k7") and expected[-1] in subject.changes(), "has the marker")
        self.assertEqual(subject.changes()[before:], expected)
        peer.do("delete", "g", "k7")
        subject.expect_change("peer", "k7", None)
        peer.leave()
        self.peer(subject)
        subject.expect_change("peer", "k8", None)


class Receipts(Scenario):
    feature = "receipts"

    def test_a_receipt_names_the_members_that_have_the_write_and_those_that_do_not(self):
        subject, peer = self.pair()
        subject.set("g", "k", "first")
        self.assertEqual(subject.receipt("g", "k"), {"peer": b""})
        self.assertEqual(peer.value("subject", "g", "k"), "first")
        self.assert_refused("not-found", subject.receipt, "g", "never-written")
        peer.send(signal.SIGSTOP)
        subject.set("g", "k", "second")
        self.assertIn(subject.receipt("g", "k", timeout_ms=300), ({"peer": "timed-out"}, {"peer": "member-died"}))
        peer.kill()

    def test_a_receipt_counts_dead_members_and_a_majority_includes_them(self):
        subject, peer = self.pair()
        subject.set("g", "k", "v")
        subject.set_shared("g", "k", "v")
        verbs = ("confirm", "shared-confirm")
        for verb in verbs:
            self.assertEqual(subject.confirm(verb, "g", "k", "majority"), (True, 1, 0))
        peer.kill()
        subject.expect_status("peer", "dead")
        for verb in verbs:
            self.assertEqual(subject.confirm(verb, "g", "k", "all"), (True, 0, 1))
            self.assertEqual(subject.confirm(verb, "g", "k", "majority"), (False, 0, 1))


class Sync(Scenario):
    feature = "waiting until synced"

    def test_a_synced_node_has_what_the_cluster_had(self):
        peer = self.peer(Tags="role=db")
        for number in range(300):
            peer.set("g", f"k{number}", "x" * 1000)
        subject = self.subject(Seeds=peer.address)
        subject.sync()
        self.assertEqual(subject.value("peer", "g", "k299"), "x" * 1000)
        self.assertEqual(subject.members()["peer"].tags, {"role": "db"})

    def test_a_node_is_not_synced_below_its_minimum_of_members(self):
        subject = self.subject(MinimumMembers=2)
        self.assert_refused("timed-out", subject.sync, timeout_ms=300)
        self.peer(subject)
        subject.sync()


class DataDirectory(Scenario):
    feature = "a data directory"

    def test_flushed_values_survive_a_crash(self):
        folder = self.place.folder / "data"
        subject = self.subject(DataDirectory=folder)
        subject.set("g", "kept", -7, "int16")
        subject.set("g", "deleted", "v")
        subject.do("flush")
        subject.do("delete", "g", "deleted")
        subject.do("flush")
        generation = subject.members()["subject"].generation
        subject.kill()
        subject = self.subject(DataDirectory=folder)
        self.assertEqual(subject.get("subject", "g", "kept"), ("int16", -7))
        self.assertIsNone(subject.value("subject", "g", "deleted"))
        self.assertGreater(subject.members()["subject"].generation, generation)
        self.assertEqual(self.peer(subject).value("subject", "g", "kept"), -7)

    def test_a_leave_writes_the_values_and_frees_the_directory(self):
        folder = self.place.folder / "data"
        first = self.subject(DataDirectory=folder)
        first.set("g", "k", "v")
        first.leave()
        self.assertEqual(self.subject(DataDirectory=folder).value("subject", "g", "k"), "v")

    def test_a_flush_without_a_data_directory_is_refused(self):
        self.assert_refused("invalid-argument", self.subject().do, "flush")
