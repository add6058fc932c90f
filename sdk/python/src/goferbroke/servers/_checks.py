# SPDX-License-Identifier: Apache-2.0
"""A server's checks. The node runs them if it can. Otherwise this process does, by the node's rules."""

import _thread
import dataclasses
import enum
import functools
import re
import time
from collections.abc import Callable, Sequence
from http import HTTPStatus
from typing import NamedTuple

from .._instances import Health
from .._runtime import start_native_thread, unpatched
from .._waiting import Outcome
from ..client._errors import failure
from ..client._messages import Json, text
from ._http import Scheme, get_status
from ._ports import Target

_FAILURES_TO_FAIL = 2


def check_health_path(path: str | None) -> None:
    if path is not None and (not re.fullmatch("/[!-~]{0,1023}", text("health_path", path)) or "#" in path):
        raise failure("GB_EINVAL", f'a health path begins with "/" and has up to 1024 visible ASCII characters but no "#", unlike {path!r}')


class Verdict(enum.Enum):
    PASSED = enum.auto()
    FAILED = enum.auto()
    UNDECIDED = enum.auto()


class Result(NamedTuple):
    verdict: Verdict
    output: str = ""
    may_need_tls: bool = False


@dataclasses.dataclass(frozen=True)
class PortCheck:
    target: Target
    interval = 0.5
    timeout = 1.0

    def definition(self) -> Json:
        return {"kind": "tcp"}

    def run(self) -> Result:
        try:
            with self.target.connect(self.timeout):
                return Result(Verdict.PASSED)
        except ConnectionRefusedError:
            return Result(Verdict.FAILED, "the port refuses connections")
        except OSError:
            return Result(Verdict.UNDECIDED)  # A busy server has a full backlog, or no file descriptor left.


@dataclasses.dataclass(frozen=True)
class PathCheck:
    target: Target
    scheme: Scheme
    path: str
    interval = 2.0
    timeout = 5.0

    def definition(self) -> Json:
        return {"kind": self.scheme, "path": self.path}

    def run(self) -> Result:
        try:
            with self.target.connect(self.timeout) as connection:
                status = get_status(connection, self.scheme, self.path, time.monotonic() + self.timeout)
        except OSError as error:
            return Result(Verdict.FAILED, f"GET {self.path}: {error}", may_need_tls=isinstance(error, ConnectionError))
        if 200 <= status < 300:
            return Result(Verdict.PASSED)
        # nginx and Go answer plain HTTP on a TLS port with 400.
        return Result(Verdict.FAILED, f"GET {self.path}: status {status}", may_need_tls=status == HTTPStatus.BAD_REQUEST)


Check = PortCheck | PathCheck


class LocalChecks:
    """Reports each change of the worst state."""

    def __init__(self, report: Callable[[Health, str], None]) -> None:
        self._report = report
        self._failing: dict[Check, str] = {}
        self._lock = unpatched(_thread, "allocate_lock")()
        self._stopped: Outcome[None] = Outcome("the checks still run")

    def start(self, checks: Sequence[Check]) -> None:
        """The first run comes before the announcement, because the node may have declined for a server that is down."""
        for check in checks:
            if (result := check.run()).verdict is Verdict.FAILED:
                self._publish(check, result)
            start_native_thread(functools.partial(self._repeat, check))

    def stop(self) -> None:
        self._stopped.succeed(None)

    def _repeat(self, check: Check) -> None:
        failures = _FAILURES_TO_FAIL if check in self._failing else 0
        while True:
            result = check.run()
            if result.verdict is Verdict.PASSED:
                if failures >= _FAILURES_TO_FAIL:
                    self._publish(check, result)
                failures = 0
            elif result.verdict is Verdict.FAILED:
                failures += 1
                if failures == _FAILURES_TO_FAIL:
                    self._publish(check, result)
            if self._stopped.ends_within(check.interval):
                return

    def _publish(self, check: Check, result: Result) -> None:
        with self._lock:
            if result.verdict is Verdict.FAILED:
                self._failing[check] = result.output
            else:
                del self._failing[check]
            self._report(Health.FAILING if self._failing else Health.HEALTHY, "; ".join(self._failing.values()))
