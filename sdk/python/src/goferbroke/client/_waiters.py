# SPDX-License-Identifier: Apache-2.0
"""All that differs between the blocking client and the asyncio client: how to wait, and how to run something concurrently.

The rest of the package is written once, as coroutines that wait only through a Waiter. BLOCKING waits without suspending,
so run_blocking needs no event loop. Deadlines are on the clock of time.monotonic(), and may be math.inf.
"""

import asyncio
import contextlib
import itertools
import select
import socket
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Coroutine, Iterator, Sequence
from typing import Any, Protocol, TypeVar

from .._runtime import for_this_thread
from .._waiting import Outcome

T = TypeVar("T")
Work = Callable[[], Coroutine[Any, Any, None]]


def _time_left(deadline: float) -> float:
    return min(max(deadline - time.monotonic(), 0), 86_400)


class Waiter(Protocol):
    async def ready(self, sockets: Sequence[socket.socket], deadline: float, *, to_write: bool = False) -> None:
        """Waits until a socket is ready or the deadline has passed. It may return earlier."""

    async def result(self, outcome: Outcome[T], deadline: float) -> T:
        """Raises TimedOutError at the deadline."""

    def spawn(self, name: str, work: Work, done: Callable[[], None]) -> Callable[[], object]:
        """Runs `work` concurrently, and then `done` in any case. Returns a function that interrupts it, if that is possible."""


class _Blocking:
    async def ready(self, sockets: Sequence[socket.socket], deadline: float, *, to_write: bool = False) -> None:
        poller = for_this_thread(select, "poll")()
        for each in sockets:
            poller.register(each, select.POLLOUT if to_write else select.POLLIN)
        poller.poll(_time_left(deadline) * 1000)

    async def result(self, outcome: Outcome[T], deadline: float) -> T:
        return outcome.wait(deadline - time.monotonic())

    def spawn(self, name: str, work: Work, done: Callable[[], None]) -> Callable[[], object]:
        def run() -> None:
            try:
                run_blocking(work())
            finally:
                done()

        threading.Thread(target=run, name=name, daemon=True).start()
        return lambda: None


class _Asyncio:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()  # A loop holds only weak references.

    async def ready(self, sockets: Sequence[socket.socket], deadline: float, *, to_write: bool = False) -> None:
        loop = asyncio.get_running_loop()
        woken: asyncio.Future[None] = loop.create_future()

        def wake() -> None:
            if not woken.done():
                woken.set_result(None)

        descriptors = [each.fileno() for each in sockets]
        timer = loop.call_later(_time_left(deadline), wake)
        try:
            for descriptor in descriptors:
                (loop.add_writer if to_write else loop.add_reader)(descriptor, wake)
            await woken
        finally:
            timer.cancel()
            for each, descriptor in zip(sockets, descriptors, strict=True):
                if each.fileno() == descriptor:  # A forked child has closed it, and must not edit the epoll set of its parent.
                    (loop.remove_writer if to_write else loop.remove_reader)(descriptor)

    async def result(self, outcome: Outcome[T], deadline: float) -> T:
        return await outcome.wait_async(deadline - time.monotonic())

    def spawn(self, name: str, work: Work, done: Callable[[], None]) -> Callable[[], object]:
        task = asyncio.get_running_loop().create_task(work(), name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: done())
        return task.cancel


BLOCKING: Waiter = _Blocking()
ASYNCIO: Waiter = _Asyncio()


async def sleep_until(waiter: Waiter, deadline: float) -> None:
    while time.monotonic() < deadline:
        await waiter.ready([], deadline)


def run_blocking(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        coroutine.close()
    raise RuntimeError("a blocking call waited for an event loop")


class Turns:
    """A semaphore that serves threads and tasks in order of arrival, and belongs to no event loop."""

    def __init__(self, count: int, timeout_message: str) -> None:
        self._count = count
        self._timeout_message = timeout_message
        self._lock = threading.RLock()
        self._line: OrderedDict[Outcome[None], None] = OrderedDict()  # The first `count` have their turn.

    @contextlib.contextmanager
    def ticket(self) -> Iterator[Outcome[None] | None]:
        """Joins the line until the block ends. The caller must wait for the ticket, unless it is None."""
        ticket: Outcome[None] = Outcome(self._timeout_message)
        try:
            with self._lock:
                self._line[ticket] = None
                must_wait = len(self._line) > self._count
            yield ticket if must_wait else None
        finally:
            with self._lock:
                self._line.pop(ticket, None)
                admitted = next(itertools.islice(self._line, self._count - 1, None), None)
            if admitted is not None:
                admitted.succeed(None)
