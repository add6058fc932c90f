# SPDX-License-Identifier: Apache-2.0
import datetime
import itertools
import os
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import goferbroke as gb
from support import PATIENCE, NodeTest


def operations(node):
    return [
        lambda: node.set("g", "k", 1),
        lambda: node.get("g", "k"),
        lambda: node.delete("g", "k"),
        lambda: node.set_tag("k", "v"),
        lambda: node.query("t", timeout=PATIENCE),
        lambda: node.watch().close(),
        lambda: node.stop_serving("other"),
        lambda: node.set_shared("g", "k", 1),
        lambda: node.get_shared("g", "k"),
        lambda: node.delete_shared("g", "other"),
        lambda: node.shared_entries(partial=True),
        lambda: node.watch_shared().close(),
        node.flush_shared,
        node.entries,
        node.members,
        node.wait_joined,
        node.wait_synced,
        node.flush,
        node.metrics,
    ]


class Misuse(NodeTest):
    def test_a_closed_node_raises(self):
        a = self.node("a")
        a.close()
        a.close()
        for operation in [*operations(a), a.leave, a.problems, a.statistics, lambda: a.serve("t", print)]:
            self.assertRaisesRegex(gb.ClosedError, "GB_ECLOSED", operation)

    def test_wrong_arguments_are_named(self):
        async def handler(_):
            pass

        a, second = self.node("a"), datetime.timedelta(seconds=1)
        cases = [
            ("AsyncNode", lambda: a.serve("t", handler)),
            ("timeout must be a number of seconds", lambda: a.query("t", timeout=None)),
            ("timeout must be a number of seconds", lambda: a.wait_synced(None)),
            ("timeout must be a number of seconds", lambda: a.watch().get(second)),
            ("ttl must be a number of seconds", lambda: a.set("g", "k", 1, ttl=second)),
            ("tls must be a goferbroke.TLS", lambda: self.node("b", tls=True)),
            ("tag 'service.web' must be a str, not int", lambda: self.node("b", tags={"service.web": 8000})),
            ("tags must be a mapping", lambda: self.node("b", tags=["k=v"])),
            ("tags must be a mapping", lambda: a.query("t", tags="k=v")),
            ("settings must be a mapping", lambda: self.node("b", settings=["Relay"])),
        ]
        for text, use in cases:
            with self.subTest(text):
                self.assertRaisesRegex(TypeError, text, use)
        self.assertRaisesRegex(RuntimeError, "AsyncNode", gb.AsyncNode, "b", host="127.0.0.1", port=0)

    def test_a_dropped_stream_is_freed(self):
        a = self.node("a")
        kept = a.watch()
        buffers = [weakref.ref(make()._buffer) for make in (a.watch, a.member_events, a.user_events)]
        self.until(lambda: not any(buffer() for buffer in buffers))
        a.set("g", "k", 1)
        self.assertEqual(kept.get(PATIENCE).value, 1)

    def test_close_while_many_threads_call(self):
        def repeat(operation, running):
            with self.assertRaises(gb.ClosedError):
                for turn in itertools.count():
                    try:
                        operation()
                    finally:
                        if turn == 0:
                            running.release()

        for leave in (True, False) * 2:
            a = self.node("a", data_directory=self.folder())
            a.serve("t", lambda _: b"")
            a.set_shared("g", "k", 0)
            running = threading.Semaphore(0)
            with ThreadPoolExecutor(len(operations(a)) + 3) as pool:
                work = [pool.submit(repeat, operation, running) for operation in operations(a)]
                for _ in work:
                    running.acquire(timeout=PATIENCE)
                work += [pool.submit(a.close, leave=leave) for _ in range(3)]
            for future in work:
                future.result()

    def test_a_handler_that_stops_its_node_waits_for_the_others_but_not_for_itself(self):
        for stop in (gb.Node.close, gb.Node.leave):
            with self.subTest(stop.__name__), ThreadPoolExecutor(1) as pool:
                a, b = self.pair(settings={"LeaveTimeout": "300s"})
                started, may_answer, stopped = threading.Event(), threading.Event(), threading.Event()
                a.serve("work", lambda _, started=started, may_answer=may_answer: started.set() or str(may_answer.wait(PATIENCE)))
                a.serve("quit", lambda _, a=a, stop=stop, stopped=stopped: (stop(a), stopped.set()))
                work = pool.submit(b.request, "a", "work", timeout=PATIENCE)
                self.assertTrue(started.wait(PATIENCE))
                with self.assertRaises(gb.CallError) as caught:
                    b.request("a", "quit", timeout=PATIENCE)
                self.assertEqual(caught.exception.name, "GB_EDIED")
                self.assertFalse(stopped.is_set())
                may_answer.set()
                self.assertEqual(work.result(), b"True")
                self.assertTrue(stopped.wait(PATIENCE))

    def test_close_frees_descriptors_and_threads(self):
        def resources():
            return len(os.listdir("/proc/self/fd")), len(os.listdir("/proc/self/task"))

        self.node("first").close()  # libuv keeps a few descriptors for the whole process.
        before = resources()
        for _ in range(5):
            self.node("a").close()
        self.until(lambda: all(now <= then for now, then in zip(resources(), before, strict=True)))

    def test_a_forked_child_gets_errors_and_can_open_its_own_node(self):
        output = self.run_program("""
            import os, sys, goferbroke as gb
            with gb.Node("a", cluster=CLUSTER, port=0) as a:
                a.wait_synced()
                changes = a.watch()
                if os.fork() == 0:
                    for use in (a.members, a.wait_joined, a.wait_synced, a.watch, a.leave, changes.get, lambda: list(changes)):
                        try:
                            use()
                        except gb.ClosedError as error:
                            print("parent process" in str(error))
                    with gb.Node("child", cluster=CLUSTER, port=0, seeds=f"localhost:{a.port}") as child:
                        child.wait_synced()
                    sys.exit(0)
                print(os.wait()[1], [member.name for member in a.members()])
        """)
        self.assertEqual(output, "True\n" * 7 + "0 ['a', 'child']\n")

    def test_open_nodes_leave_when_the_interpreter_exits(self):
        a = self.node("a")
        self.run_program(f"""
            import asyncio, threading, goferbroke as gb
            b = gb.Node("b", cluster=CLUSTER, port=0, seeds="127.0.0.1:{a.port}", settings={{"LeaveTimeout": "1s"}})
            b.wait_synced()
            started = threading.Event()
            b.serve("t", lambda _: started.set() or threading.Event().wait())
            def ask():
                try:
                    b.request("b", "t", timeout=600)
                except gb.ClosedError:
                    pass
            threading.Thread(target=ask, daemon=True).start()
            started.wait()
            async def main():
                await gb.AsyncNode("c", cluster=CLUSTER, port=0, seeds="127.0.0.1:{a.port}").wait_synced()
            asyncio.run(main())
        """)
        self.until(lambda: [member.status for member in a.members()] == [gb.Status.ALIVE, gb.Status.LEFT, gb.Status.LEFT])

    def test_a_signal_that_does_not_wake_the_main_thread_interrupts_a_wait(self):
        output = self.run_program("""
            import signal, threading, goferbroke as gb
            signal.signal(signal.SIGINT, signal.default_int_handler)
            with gb.Node("a", cluster=CLUSTER, port=0, host="127.0.0.1") as node:
                try:
                    threading.Timer(0.5, signal.raise_signal, (signal.SIGINT,)).start()
                    list(node.watch())
                except KeyboardInterrupt:
                    print("interrupted")
        """)
        self.assertEqual(output, "interrupted\n")

    def test_signals_interrupt_a_wait(self):
        output = self.run_program("""
            import os, signal, threading, goferbroke as gb
            signal.signal(signal.SIGINT, signal.default_int_handler)
            a = gb.Node("a", cluster=CLUSTER, port=0, settings={"LeaveTimeout": "100ms"})
            signal.signal(signal.SIGTERM, lambda *_: a.close())
            cancelled = threading.Event()
            def handler(request):
                os.kill(os.getpid(), int(request.payload))
                request.cancelled.wait()
                cancelled.set()
                threading.Event().wait()
            a.serve("t", handler)
            for number in (signal.SIGINT, signal.SIGTERM):
                try:
                    a.request("a", "t", str(int(number)), timeout=600)
                except (KeyboardInterrupt, gb.ClosedError) as error:
                    print(type(error).__name__, cancelled.wait())
                    cancelled.clear()
        """)
        self.assertEqual(output, "KeyboardInterrupt True\nClosedError True\n")
