# SPDX-License-Identifier: Apache-2.0
"""What a node's streams report when other members restart, leave or crash."""

import time

import goferbroke as gb
from support import PATIENCE, NodeTest, next_where


class Restarts(NodeTest):
    def test_a_restart_event_comes_once_with_the_tags_and_the_new_port(self):
        tags = {"role": "db", "draining": "true"}
        observer = self.node("observer")
        events = observer.member_events()
        # The tags race with the event, so one restart proves little.
        for count in range(20):
            with self.node("db", observer, tags=tags) as db:
                generation = next(member.generation for member in db.members() if member.is_self)
                event = next_where(events, lambda event, wanted=("db", generation): (event.member.name, event.member.generation) == wanted)
                self.assertIs(event.change, gb.MemberChange.RESTARTED if count else gb.MemberChange.JOINED)
                self.assertEqual((event.member.tags, event.member.port), (tags, db.port))
                self.assertNotIn(("db",), observer.shard_table(16).owners)
                db.wait_synced(PATIENCE)
            while (event := events.get(PATIENCE)).member.status is not gb.Status.LEFT:
                self.assertIsNot(event.change, gb.MemberChange.RESTARTED)

    def test_a_watch_reports_the_expiry_of_a_departed_owners_value(self):
        router = self.node("router")
        changes = router.watch("services")
        for name, leave in (("leaves", True), ("crashes", False)):
            with self.subTest(name):
                service = self.node(name, router)
                service.wait_synced(PATIENCE)
                service.set("services", "address", name, ttl=2)
                self.assertEqual(changes.get(PATIENCE).value, name)
                service.close(leave=leave)
                self.until(lambda owner=name: router.get("services", "address", member=owner) is None)
                # The promise is 1 s. The rest is for a busy machine.
                self.assertEqual(changes.get(5), gb.Change(name, "services", "address", None, None))

    def test_a_restart_with_a_data_directory_gives_a_watcher_no_event(self):
        folder, count = self.folder(), 500
        observer = self.node("observer")
        changes = observer.watch("g")
        owner = self.node("owner", observer, data_directory=folder)
        for number in range(count):
            owner.set("g", str(number), number)
        self.assertEqual({changes.get(PATIENCE).value for _ in range(count)}, set(range(count)))

        for leave in (True, False):
            owner.flush()
            owner.close(leave=leave)
            owner = self.node("owner", observer, data_directory=folder)
            # The second marker is written after the hand-over, so it follows all of its events.
            for marker in (f"first {leave}", f"second {leave}"):
                owner.set("g", "marker", marker)
                deadline = time.monotonic() + PATIENCE
                while observer.get("g", "marker", member="owner") != marker:
                    self.assertEqual(observer.get("g", "7", member="owner"), 7)
                    self.assertLess(time.monotonic(), deadline, "the marker did not arrive")
                self.assertEqual(changes.get(PATIENCE), gb.Change("owner", "g", "marker", marker, gb.ValueType.STRING))

        owner.delete("g", "7")
        self.assertEqual(changes.get(PATIENCE), gb.Change("owner", "g", "7", None, None))
