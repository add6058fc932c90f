# SPDX-License-Identifier: Apache-2.0
"""Keeps gunicorn's workers answering when SIGTERM goes to every process, as it does by default under systemd."""

import enum
import mmap
import os
import signal
import time
from types import FrameType
from typing import Any

from .._runtime import start_native_thread, unpatched
from ._offer import Offer

# How long the master may take to notice the same signal.
_MASTER_LAG_SECONDS = 0.5


class _Master(enum.IntEnum):
    RUNNING = 0
    WITHDRAWING = 1  # It will send SIGTERM to each worker afterwards.
    STOPPING = 2


class GroupStop:
    """Made in the master, and inherited by the workers."""

    def __init__(self) -> None:
        self._master_pid = os.getpid()
        self._master_state = mmap.mmap(-1, 1)

    def delay_in_master(self, offer: Offer) -> None:
        # Each handler wraps the one before it, so a signal passes them from the last to the first.
        self._record_at_sigterm(_Master.STOPPING)
        offer.delay_stop_signals([signal.SIGTERM])  # SIGINT is gunicorn's quick stop.
        self._record_at_sigterm(_Master.WITHDRAWING)

    def _record_at_sigterm(self, state: _Master) -> None:
        handler: Any = signal.getsignal(signal.SIGTERM)
        if not callable(handler):
            return

        def on_signal(number: int, frame: FrameType | None) -> None:
            if os.getpid() == self._master_pid:
                self._master_state[0] = max(self._master_state[0], state)
            handler(number, frame)

        signal.signal(signal.SIGTERM, on_signal)

    def delay_in_worker(self, worker: Any) -> None:
        """The worker obeys SIGTERM after a short wait, unless the master has begun to withdraw by then."""
        handler: Any = signal.getsignal(signal.SIGTERM)
        if not callable(handler):
            return  # uvicorn's worker sets its handler later.
        is_waiting = False
        is_due = False

        def wait_for_master() -> None:
            nonlocal is_due
            unpatched(time, "sleep")(_MASTER_LAG_SECONDS)
            if self._master_state[0] == _Master.RUNNING:
                is_due = True
                os.kill(os.getpid(), signal.SIGTERM)

        def on_signal(number: int, frame: FrameType | None) -> None:
            nonlocal is_waiting
            if is_due or not worker.alive or self._master_state[0] == _Master.STOPPING:
                handler(number, frame)
            elif not is_waiting:
                is_waiting = True
                start_native_thread(wait_for_master)

        signal.signal(signal.SIGTERM, on_signal)
        signal.siginterrupt(signal.SIGTERM, False)  # gunicorn's setting, which signal() has reset
