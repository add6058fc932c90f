# SPDX-License-Identifier: Apache-2.0
import queue
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import goferbroke as gb
from goferbroke._calls import EVENT, Call
from goferbroke._events import Kind, RawEvent
from support import PATIENCE, NodeTest


class Calls(NodeTest):
    def test_requests(self):
        a, b = self.pair()
        a.serve("echo", lambda r: f"{r.sender} {r.topic} {r.is_query} ".encode() + r.context + r.payload)
        for bulk in (False, True):
            self.assertEqual(b.request("a", "echo", b"\0x", context="c", bulk=bulk, timeout=PATIENCE), b"b echo False c\0x")
        self.assertRaisesRegex(gb.Error, "GB_EBUSY", a.serve, "echo", print)
        a.stop_serving("echo")
        self.assertRaises(gb.NoHandlerError, b.request, "a", "echo", timeout=PATIENCE)
        self.assertRaises(gb.UnknownMemberError, b.request, "nobody", "echo", timeout=PATIENCE)
        a.serve("*", lambda _: None)
        self.assertEqual(b.request("a", "echo", timeout=PATIENCE), b"")

    def test_a_failing_handler_gives_an_error_answer_and_frees_its_slot(self):
        a, b = self.pair()
        results = {b"raise": lambda: 1 / 0, b"type": lambda: 5, b"exit": sys.exit, b"size": lambda: bytes(5 << 20)}
        a.serve("t", lambda request: results[request.payload](), concurrency=1)
        for payload, message in [("raise", "ZeroDivisionError"), ("type", "not int"), ("exit", "SystemExit"), ("size", "")]:
            self.assertRaisesRegex(gb.HandlerError, message, b.request, "a", "t", payload, timeout=PATIENCE)

    def test_concurrency_is_bounded(self):
        a, b = self.pair()
        started, release = queue.Queue(), threading.Event()
        self.addCleanup(release.set)
        a.serve("t", lambda request: started.put(1) or release.wait() and request.payload, concurrency=2)
        with ThreadPoolExecutor(5) as pool:
            calls = [pool.submit(b.request, "a", "t", str(number), timeout=PATIENCE) for number in range(5)]
            self.until(lambda: len(a._server._jobs) == 5 and started.qsize() >= 2)
            running = started.qsize()
            release.set()
        self.assertEqual(running, 2)
        self.assertEqual([call.result() for call in calls], [b"0", b"1", b"2", b"3", b"4"])

    def test_a_timeout_cancels_the_handler(self):
        a = self.node("a")
        requests, release = [], threading.Event()
        self.addCleanup(release.set)
        a.serve("t", lambda request: requests.append(request) or release.wait())
        # On a busy machine a request can time out before its handler starts.
        self.until(lambda: self.assertRaises(gb.TimedOutError, a.request, "a", "t", timeout=0.05) or requests)
        self.assertTrue(requests[0].cancelled.wait(PATIENCE))

    def test_queries(self):
        a, b = self.pair()
        a.serve("who", lambda request: f"a {request.is_query}")
        report = b.query("who", timeout=PATIENCE)
        self.assertEqual((report.is_complete, report.answers), (False, {"a": b"a True"}))
        self.assertIsInstance(report.errors["b"], gb.NoHandlerError)
        self.assertTrue(b.query("who", needed=1, timeout=PATIENCE).is_complete)
        a.set_tag("role", "db")
        self.until(lambda: b.members()[0].tags)
        for selection in ({"tags": {"role": "db"}}, {"members": ["a"]}):
            self.assertEqual(b.query("who", timeout=PATIENCE, **selection), gb.Report(True, {"a": b"a True"}, {}))

    def test_user_events(self):
        a, b = self.pair()
        deploys = b.user_events("deploy")
        a.send_event("other", timeout=PATIENCE)
        self.assertEqual(set(a.send_event("deploy", "v2", context="c", timeout=PATIENCE).answers), {"a", "b"})
        self.assertEqual(deploys.get(PATIENCE), gb.UserEvent("a", "deploy", b"v2", b"c"))

    def test_emitted_events_arrive_in_order(self) -> None:
        a, b = self.pair()
        messages = b.user_events("chat")
        a.emit("chat", "not for b", members=["a"])
        for number in range(500):
            a.emit("chat", str(number), context="c")
        for number in range(500):
            self.assertEqual(messages.get(PATIENCE), gb.UserEvent("a", "chat", b"%d" % number, b"c"))
        self.assertRaises(gb.InvalidArgumentError, a.emit, "")
        a.close()
        self.assertRaises(gb.ClosedError, a.emit, "chat")

    def test_a_reader_may_fall_16384_user_events_behind(self) -> None:
        a = self.node("a")
        messages, last = a.user_events("chat"), a.user_events("last")
        for number in range(16384):
            a.emit("chat", str(number))
        a.emit("last")
        last.get(PATIENCE)
        self.assertEqual(messages.get(0), gb.UserEvent("a", "chat", b"0", b""))

    def test_a_gap_in_user_events_concerns_only_their_streams(self) -> None:
        a = self.node("a")
        a.wait_synced(PATIENCE)
        messages, changes = a.user_events(), a.watch("g")
        blank = RawEvent._make([None] * len(RawEvent._fields))
        with self.assertNoLogs("goferbroke", "WARNING"):
            a._on_event(blank._replace(kind=Kind.LAGGED, flags=1, number=7))
        self.assertEqual(messages.get(0), gb.Lagged(7))
        self.assertRaises(TimeoutError, changes.get, 0)

    def test_emit_waits_for_room_until_its_timeout(self) -> None:
        handle = mock.Mock(**{"emit.side_effect": [False, False, True]})
        self.assertEqual(len(list(Call(EVENT, PATIENCE, "chat").emit(handle))), 2)
        handle = mock.Mock(**{"emit.return_value": False})
        self.assertRaises(gb.LimitError, list, Call(EVENT, 0.001, "chat").emit(handle))

    def test_a_receipt_names_the_members_that_did_not_confirm(self):
        a, _ = self.pair()
        self.assertRaises(gb.NotFoundError, a.wait_receipt, "g", "k", timeout=PATIENCE)
        a.set("g", "k", 1)
        with self.assertRaises(gb.IncompleteError) as caught:
            a.wait_receipt("g", "k", members=["b", "nobody"], timeout=PATIENCE)
        self.assertIsInstance(caught.exception.report.errors["nobody"], gb.UnknownMemberError)

    def test_bad_arguments(self):
        a = self.node("a")
        for bad in ({"timeout": 0}, {"timeout": 1e30}, {"needed": -1}, {"needed": 2**32}, {"members": []}, {"members": ["a\0"]}):
            with self.subTest(bad):
                self.assertRaises(gb.InvalidArgumentError, a.query, "t", **bad)
        for bad in ({"payload": 5}, {"members": [1]}, {"tags": {"k": None}}):
            self.assertRaises(TypeError, a.query, "t", **bad)
        self.assertRaisesRegex(gb.InvalidArgumentError, "GB_ENAME", a.serve, "t\0", print)
        self.assertRaises(TypeError, a.serve, "t", None)
        self.assertRaises(gb.InvalidArgumentError, a.serve, "t", print, concurrency=0)
