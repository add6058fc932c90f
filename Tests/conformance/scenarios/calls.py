# SPDX-License-Identifier: Apache-2.0
"""Requests, queries, user events, and how a leave drains them."""

import time

from members import Refusal, Scenario, to_word
from support import time_limit

BINARY = b"\x00\xff payload"


class Requests(Scenario):
    feature = "requests"

    def test_answers_and_errors_travel_both_ways(self):
        subject, peer = self.pair()
        for caller, server in ((subject, peer), (peer, subject)):
            self.assert_refused("no-handler", caller.request, server.name, "")
            server.do("serve", "shop")
            for payload in (b"", BINARY):
                self.assertEqual(caller.request(server.name, payload), f"{caller.name} shop request ".encode() + payload)
            self.assertRegex(self.assert_refused("handler-failed", caller.request, server.name, "fail").message, "out of stock$")
            self.assert_refused("no-handler", caller.request, server.name, "", topic="other")
        self.assertEqual(subject.request("subject", "x"), b"subject shop request x")
        self.assert_refused("unknown-node", subject.request, "nobody", "")

    def test_a_timeout_cancels_the_handler(self):
        subject, peer = self.pair()
        calls = []
        for caller, server in ((subject, peer), (peer, subject)):
            server.do("serve", "shop")
            calls.append((caller, server, caller.begin_request(server.name, "hold", timeout_ms=2500)))
        for caller, server, number in calls:
            self.assert_refused("timed-out", caller.answer, number)
            server.expect_event("cancelled")

    def test_a_request_fails_when_its_member_dies(self):
        subject, peer = self.pair()
        peer.do("serve", "shop")
        number = subject.begin_request("peer", "hold")
        peer.expect_event("held")
        peer.kill()
        self.assert_refused("member-died", subject.answer, number)


class Queries(Scenario):
    feature = "queries"

    def test_each_selected_member_has_one_outcome(self):
        subject, peer = self.pair(Tags="role=web")
        self.peer(subject, "idle", Tags="role=db")
        peer.expect_status("idle", "alive")
        for member in (subject, peer):
            member.do("serve", "shop")
        for caller in (subject, peer):
            answer = f"{caller.name} shop query ".encode() + BINARY
            self.assertEqual(caller.call_many("query", BINARY), {"subject": answer, "peer": answer, "idle": "no-handler"})
            self.assertEqual(caller.call_many("query", BINARY, tag=("role", "web")), {"subject": answer})
        self.assertEqual(subject.call_many("query", "fail", tag=("role", "web")), {"subject": "handler-failed"})


class UserEvents(Scenario):
    feature = "user events"

    def test_an_event_reaches_each_selected_member_once(self):
        subject, peer = self.pair(Tags="role=web")
        self.assertEqual(subject.call_many("event", "selected", tag=("role", "web")), {"subject": b""})
        for sender in (subject, peer):
            self.assertEqual(sender.call_many("event", BINARY), {"subject": b"", "peer": b""})
        to_all = [[sender, "shop", to_word(BINARY)] for sender in ("subject", "peer")]
        for member, expected in ((peer, to_all), (subject, [["subject", "shop", to_word("selected")], *to_all])):
            member.expect_event("user", "peer")
            self.assertEqual(member.events("user"), expected)

    def test_emitted_events_reach_every_member_in_order(self):
        subject, peer = self.pair()
        expected = []
        for sender in (subject, peer):
            for number in range(20):
                sender.do("emit", "shop", to_word(f"event {number}"), 5000)
                expected.append([sender.name, "shop", to_word(f"event {number}")])
            for member in (subject, peer):
                member.expect_event("user", *expected[-1])
        for member in (subject, peer):
            self.assertEqual(member.events("user"), expected)


class Draining(Scenario):
    feature = "draining before a leave"

    def hold_a_request(self, leave_timeout):
        subject, peer = self.pair(LeaveTimeout=leave_timeout)
        subject.do("serve", "shop")
        number = peer.begin_request("subject", "hold")
        subject.expect_event("held")
        return subject, peer, number

    def test_a_running_handler_answers_and_new_calls_are_safe_to_retry(self):
        # The leave must end with the handler, long before this limit.
        subject, peer, held = self.hold_a_request("10m")
        leave = subject.begin("leave")

        def refusal():
            try:
                peer.request("subject", "new")
            except Refusal as error:
                return error.kind
            return None

        self.assertEqual(peer.until(refusal, "is refused"), "no-handler")
        self.assertEqual(peer.call_many("query", "new")["subject"], "no-handler")
        self.assertEqual((subject.is_done(leave), peer.is_done(held)), (False, False))
        subject.do("release")
        self.assertEqual(peer.answer(held), b"released")
        self.assertEqual(subject.result(leave), [["true"]])
        peer.expect_status("subject", "left")
        self.assertEqual(peer.value("subject", "handler", "state"), "released")
        self.assertEqual(subject.events("cancelled"), [])

    def test_the_leave_timeout_limits_the_wait_for_a_handler(self):
        subject, peer, held = self.hold_a_request("3s")
        begin = time.monotonic()
        subject.leave()
        seconds = time.monotonic() - begin
        self.assertTrue(1.5 < seconds < time_limit(15), f"the leave took {seconds:.1f} s")
        subject.expect_event("cancelled")
        # The handler has run, so the error must not be one that invites a retry.
        self.assert_refused("member-died", peer.answer, held)
        peer.expect_status("subject", "left")
