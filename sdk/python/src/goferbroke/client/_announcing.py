# SPDX-License-Identifier: Apache-2.0
"""What announce() returns."""

import contextlib
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING, Self

from .._errors import Error
from .._instances import Health
from .._log import log
from . import _messages
from ._errors import failure
from ._session import HealthReport, Hold, Link, Session
from ._waiters import Waiter, run_blocking, sleep_until

if TYPE_CHECKING:
    from ._operations import Operations


async def withdraw_all(waiter: Waiter, session: Session, holds: Iterable[Hold], deadline: float, settle_time: float) -> None:
    is_removed = False
    for outcome in [session.withdraw(hold, deadline) for hold in holds]:
        with contextlib.suppress(Error):  # Without a connection, the hold ends by itself.
            is_removed |= await waiter.result(outcome, deadline)
    if is_removed:
        await sleep_until(waiter, time.monotonic() + settle_time)


class AsyncAnnouncement:
    """An instance that is offered until withdraw(), or the end of its client or process."""

    def __init__(self, client: "Operations", hold: Hold) -> None:
        self._client, self._hold, self._session = client, hold, client._session()

    @property
    def id(self) -> str:
        return self._hold.name

    async def _start(self) -> None:
        try:
            await self._send()
        except BaseException:
            self._session.withdraw(self._hold, 0)
            raise

    async def _send(self) -> None:
        client = self._client
        outcome = self._session.update(self._hold)
        if not client._reconnect:
            await client._waiter.result(outcome, time.monotonic() + client._timeout)
            return
        try:
            await client._wait_at_start(outcome)
        except TimeoutError:
            log.warning("no node has answered yet; the instance is announced when one does id=%r", self.id)

    async def report(self, health: Health | str = Health.HEALTHY, output: str = "") -> None:
        """Reports the instance as healthy, warning, starting or failing, and renews its TTL. The state outlasts a reconnect."""
        report = HealthReport(_messages.health_state(health, output), time.monotonic())
        session = self._client._session()
        if self._hold.withdraw_by is not None:
            raise failure("GB_ECLOSED", f"the instance {self.id!r} is withdrawn")
        is_inherited = session is not self._session
        if is_inherited:  # Only a holder can report, so a forked child becomes one.
            self._hold = Hold(self._hold.instance, self._hold.announced_at, report)
            self._session = session
        for hold in (self._hold, *session.holds):
            if hold.name == self.id:
                hold.report = report
        if is_inherited or not (session.link is Link.AWAY and self._client._reconnect):
            await self._send()

    def _report_without_waiting(self, health: Health, output: str, is_timed_out: bool) -> None:
        state = _messages.health_state(health, output) | ({"timed_out": True} if is_timed_out else {})
        self._hold.report = HealthReport(state, time.monotonic())
        self._hold.due = 0
        self._session.wake()

    async def withdraw(self) -> None:
        """Ends this process's hold. If it was the last, this waits for `settle_time`, so that the callers learn of it first."""
        await self._withdraw(self._client._settle_time)

    async def _withdraw(self, settle_time: float) -> None:
        client = self._client
        if client._process().session is self._session and not client._is_closed:
            await withdraw_all(client._waiter, self._session, [self._hold], time.monotonic() + client._timeout, settle_time)
        else:
            self._hold.withdraw_by = 0

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.withdraw()


class Announcement:
    """The blocking form of AsyncAnnouncement."""

    def __init__(self, inner: AsyncAnnouncement) -> None:
        self._inner = inner

    @property
    def id(self) -> str:
        return self._inner.id

    def report(self, health: Health | str = Health.HEALTHY, output: str = "") -> None:
        """See AsyncAnnouncement.report."""
        run_blocking(self._inner.report(health, output))

    def withdraw(self) -> None:
        """See AsyncAnnouncement.withdraw."""
        run_blocking(self._inner.withdraw())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.withdraw()
