# SPDX-License-Identifier: Apache-2.0
"""Other members' requests and queries: finds the handler, bounds its concurrency and sends its answer."""

import contextlib
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from ._errors import EBUSY, EDIED, EHANDLER, EINVAL, ENO_HANDLER, EOVERLOADED, ClosedError, Error, error_for
from ._events import RawEvent
from ._log import log
from ._native import Handle
from ._types import Request
from ._values import Payload, payload_bytes

_IS_QUERY = 0x02


@dataclass
class Job:
    call: int
    request: Request
    service: "Service"
    interrupt: Callable[[], object] | None = None
    runner: object = None  # the thread or task of the handler


@dataclass
class Service:
    """`launch` starts the handler without waiting for it, and sees to it that Server.finish is called once."""

    launch: Callable[[Job], None]
    free_slots: int
    # The library bounds this: it admits 1,024 unanswered calls, and a cancelled call is removed.
    waiting: dict[int, Job] = field(default_factory=dict)


class Server:
    def __init__(self, handle: Handle) -> None:
        self._handle = handle
        self._lock = threading.RLock()
        self._services: dict[str, Service] = {}
        self._jobs: dict[int, Job] = {}
        self._is_stopped = False

    def serve(self, topic: str, handler: object, launch: Callable[[Job], None], concurrency: int) -> None:
        self._handle.check()
        if not callable(handler):
            raise TypeError(f"the handler must be callable, not {type(handler).__name__}")
        if not concurrency >= 1:
            raise error_for(EINVAL, f"concurrency must be at least 1, not {concurrency}")
        with self._lock:
            if topic in self._services:
                raise error_for(EBUSY, f"topic {topic!r} has a handler already; call stop_serving first")
            self._handle.serve(topic, True)
            self._services[topic] = Service(launch, concurrency)

    def stop_serving(self, topic: str) -> None:
        self._handle.check()
        with self._lock:
            self._handle.serve(topic, False)
            self._services.pop(topic, None)

    def has_work(self) -> bool:
        """Whether a caller waits or may come. It takes no lock, so a finalizer can call it."""
        return bool(self._services or self._jobs)

    def on_call(self, event: RawEvent) -> None:
        deadline = time.monotonic() + event.duration_us / 1e6
        request = Request(event.name, event.text, event.payload, event.context, bool(event.flags & _IS_QUERY), deadline)
        with self._lock:
            service = self._services.get(event.text) or self._services.get("*")
            if service is None or self._is_stopped:
                self._answer(event.call, ENO_HANDLER, b"")
                return
            self._jobs[event.call] = service.waiting[event.call] = Job(event.call, request, service)
            self._launch_waiting(service)

    def _launch_waiting(self, service: Service) -> None:
        while service.waiting and service.free_slots >= 1:
            job = service.waiting.pop(next(iter(service.waiting)))
            try:
                service.launch(job)
                service.free_slots -= 1
            except RuntimeError as error:
                log.warning("cannot start a handler topic=%r cause=%r", job.request.topic, str(error))
                self._jobs.pop(job.call, None)
                self._answer(job.call, EOVERLOADED, b"")

    def cancel(self, call: int) -> None:
        with self._lock:
            job = self._jobs.pop(call, None)
            if job is None:
                return
            job.service.waiting.pop(call, None)
            job.request.cancelled.set()
            if job.interrupt is not None:
                with contextlib.suppress(RuntimeError):  # The task's loop is closed.
                    job.interrupt()

    def give_up(self, runner: object) -> None:
        """Ends the call that this thread or task handles, if any. The leave that it is about to wait for would wait for its answer."""
        with self._lock:
            for job in list(self._jobs.values()):
                if runner is not None and job.runner is runner:
                    del self._jobs[job.call]
                    job.request.cancelled.set()
                    self._answer(job.call, EDIED, b"")

    def abandon(self) -> None:
        """Ends all calls, present and future, so that a leave does not wait for them. Those that never ran are safe to retry."""
        with self._lock:
            for job in list(self._jobs.values()):
                self._answer(job.call, ENO_HANDLER if job.call in job.service.waiting else EDIED, b"")
            self.stop()

    def stop(self) -> None:
        with self._lock:
            self._is_stopped = True
            for call in list(self._jobs):
                self.cancel(call)

    def finish(self, job: Job, result: Callable[[], Payload | None]) -> None:
        """Answers with what `result` returns or raises, and gives the job's slot to the next one."""
        try:
            value = result()
            code, payload = 0, b"" if value is None else payload_bytes(value)
        except BaseException as error:
            code, payload = EHANDLER, _describe(error)
            if not job.request.cancelled.is_set():
                log.warning("a handler failed topic=%r sender=%r", job.request.topic, job.request.sender, exc_info=error)
        self._answer(job.call, code, payload)
        with self._lock:
            self._jobs.pop(job.call, None)
            job.service.free_slots += 1
            self._launch_waiting(job.service)

    def _answer(self, call: int, code: int, payload: bytes) -> None:
        try:
            self._handle.answer(call, code, payload)
        except ClosedError:
            pass  # The caller learns that this member has gone.
        except Error as error:
            log.warning("cannot send a handler's answer cause=%r", str(error))


def _describe(error: BaseException) -> bytes:
    """The message for the caller. It fits the smallest MaxValueSize."""
    text = type(error).__name__
    with contextlib.suppress(Exception):
        text += f": {error}"
    return text[:250].encode(errors="replace")
