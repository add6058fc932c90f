# SPDX-License-Identifier: Apache-2.0
"""What happens to open nodes when the process forks or ends."""

import atexit
import contextlib
import functools
import io
import os
import sys
import threading
from collections.abc import Callable

from ._closing import Closer

# Each open node's closer, with a function that prepares the node for the program's end.
open_nodes: dict[Closer, Callable[[], None]] = {}
# The C library closes its own descriptors in a forked child. These are the package's.
_files: set[io.FileIO] = set()
_lock = threading.RLock()
_EXIT_THREAD = "goferbroke exit"


def open_duplicate(descriptor: int) -> io.FileIO:
    """Like open_pipe, it returns a file that no forked child inherits. Give it to close_file."""
    with _lock:
        _files.add(file := io.FileIO(os.dup(descriptor)))
        return file


def open_pipe() -> tuple[io.FileIO, io.FileIO]:
    with _lock:
        reader, writer = os.pipe()
        _files.update(ends := (io.FileIO(reader), io.FileIO(writer, "w")))
        return ends


def close_file(file: io.FileIO) -> None:
    with _lock:
        _files.discard(file)
        file.close()


def _after_fork_in_child() -> None:
    for file in _files.copy():
        close_file(file)
    _lock.release()
    open_nodes.clear()


os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_after_fork_in_child)


@atexit.register
def _close_open_nodes() -> None:
    nodes = open_nodes.copy()
    try:
        for closer, prepare in nodes.items():
            prepare()
            closer.begin(leave=True)
        for closer in nodes:
            closer.begin_and_wait(leave=True)
    except (KeyboardInterrupt, SystemExit):
        pass  # The program is ending already.


def _close_after_other_threads() -> None:
    """As at the interpreter's exit, threads that are not daemons may use the nodes until they end."""
    this = threading.current_thread()
    threading.main_thread().join()
    while others := [each for each in threading.enumerate() if each is not this and not each.daemon and each.is_alive()]:
        for thread in others:
            with contextlib.suppress(RuntimeError):  # It is just starting.
                thread.join()
    _close_open_nodes()


def _has_joined_threads() -> bool:
    """Whether the main thread has waited for the others already, so that it would not wait for a new one."""
    main = threading.main_thread()
    return threading.current_thread() is main and not main.is_alive()


def _on_worker_exit() -> None:
    if sys.modules["multiprocessing"].parent_process() is None:
        return
    if _has_joined_threads():
        _close_open_nodes()
        return
    with _lock:  # Two of these threads would wait for each other.
        if all(thread.name != _EXIT_THREAD for thread in threading.enumerate()):
            threading.Thread(target=_close_after_other_threads, name=_EXIT_THREAD, daemon=False).start()


def _add_finalizer(_: object = None) -> None:
    sys.modules["multiprocessing.util"].Finalize(None, _on_worker_exit, exitpriority=-100)


@functools.cache
def _add_finalizers_once(_process: int) -> None:
    _add_finalizer()
    # A worker drops its finalizers after it has imported the main module, which may have opened a node.
    sys.modules["multiprocessing.util"].register_after_fork(_on_worker_exit, _add_finalizer)


class _LastExitStep:
    """Closes the nodes that an exit function or a finalizer of multiprocessing has opened.

    atexit does not call a function that is registered while it runs, but it releases that function after the last call.
    """

    def __init__(self, process: int) -> None:
        self._process = process

    def __call__(self) -> None:
        pass

    def __del__(self) -> None:
        if self._process == os.getpid():  # A forked worker releases the functions that it inherited when it starts.
            _close_open_nodes()


@functools.cache
def _add_last_exit_step_once(process: int) -> None:
    atexit.register(_LastExitStep(process))


def watch_exit() -> None:
    """Makes sure that a node which has just been opened leaves when the process ends."""
    if not threading.main_thread().is_alive():
        _add_last_exit_step_once(os.getpid())
    _watch_worker_exit()


def _watch_worker_exit() -> None:
    """A forked worker of multiprocessing skips the atexit functions that it inherited, but runs that package's finalizers.

    It runs them before it waits for its threads, or afterwards in Python 3.13 and later.
    """
    if (util := sys.modules.get("multiprocessing.util")) is None:
        return
    if util.is_exiting() and not _has_joined_threads():
        _on_worker_exit()
    else:
        _add_finalizers_once(os.getpid())
