# SPDX-License-Identifier: Apache-2.0
"""Copes with what web servers do to a process: gevent's patches, and forks that bypass Python's fork hooks."""

import _thread
import contextlib
import functools
import mmap
import os
import queue
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

_MADV_WIPEONFORK = 18  # Linux 4.14; the mmap module has no name for it.


def unpatched(module: ModuleType, name: str) -> Any:
    """An attribute of the standard library as it was before gevent replaced it."""
    current = getattr(module, name)  # Read first: another thread may be patching.
    originals = getattr(sys.modules.get("gevent.monkey"), "saved", {})
    return originals.get(module.__name__, {}).get(name, current)


_this_thread = unpatched(_thread, "_local")()


def start_native_thread(work: Callable[[], object]) -> None:
    """Starts a daemon thread of the system. A greenlet would survive a fork, and would stand still while its hub does."""

    def run() -> None:
        _this_thread.is_native = True
        work()

    unpatched(_thread, "start_new_thread")(run, ())


def for_this_thread(module: ModuleType, name: str) -> Any:
    """A way to wait: the application's threads use gevent's if it is installed, and the package's own threads never do."""
    return unpatched(module, name) if hasattr(_this_thread, "is_native") else getattr(module, name)


def wakeup_queue() -> tuple["queue.SimpleQueue[None]", Callable[[], None]]:
    """A queue for the caller to wait on, and a function with which any thread can wake it."""
    # Unlike threading.Event, SimpleQueue is safe if a signal handler closes the node on the waiting thread.
    wakeups = for_this_thread(queue, "SimpleQueue")()

    def wake() -> None:
        if wakeups.empty():
            wakeups.put(None)

    if isinstance(wakeups, unpatched(queue, "SimpleQueue")):
        return wakeups, wake
    loop = sys.modules["gevent"].get_hub().loop
    return wakeups, functools.partial(loop.run_callback_threadsafe, wake)


def _process_id_reader() -> Callable[[], int]:
    """Like os.getpid, but without a system call where the kernel can clear a page in each forked child."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            page = mmap.mmap(-1, mmap.PAGESIZE, flags=mmap.MAP_PRIVATE)
            page.madvise(_MADV_WIPEONFORK)
            cache = memoryview(page).cast("i")

            def read() -> int:
                if not cache[0]:
                    cache[0] = os.getpid()
                return cache[0]

            return read
    return os.getpid


process_id = _process_id_reader()


def after_fork(work: Callable[[], None]) -> None:
    """Runs `work` in forked children. It may run twice, or not at all, so callers must also compare process_id()."""

    def in_child() -> None:
        if _thread.start_new_thread is unpatched(_thread, "start_new_thread"):
            work()
        else:
            # gevent forks for each subprocess too. Such a child never gets to run this greenlet.
            _thread.start_new_thread(work, ())

    os.register_at_fork(after_in_child=in_child)
    uwsgi: Any = sys.modules.get("uwsgi")
    if uwsgi is not None:
        earlier_hook = getattr(uwsgi, "post_fork_hook", lambda: None)

        def in_worker() -> None:
            work()
            earlier_hook()

        uwsgi.post_fork_hook = in_worker
