# SPDX-License-Identifier: Apache-2.0
"""Copies in memory that a client or a node keeps current. Readers take no lock, so a fork cannot leave one held."""

import logging
import math
import os
import random
import time
import weakref
from collections.abc import Callable, Iterable
from typing import Any, Generic, NamedTuple, Self, TypeVar

from ._codes import CODES
from ._conversion import converter_for
from ._errors import EAGAIN, ECLOSED, EINVAL, error_for
from ._instances import Instance
from ._values import Value
from ._waiting import Reader, Source

T = TypeVar("T")
V = TypeVar("V", bound=Value)
log = logging.getLogger("goferbroke")


def checked_name(what: str, name: str) -> str:
    if not isinstance(name, str):
        raise TypeError(f"{what} must be a str, not {type(name).__name__}")
    if not name:
        raise error_for(EINVAL, f"{what} is empty")
    return name


class _Changes(Source[T]):
    def __init__(self, current: Callable[[], T]) -> None:
        super().__init__("nothing changed in time")
        self._current = current
        self._sent: tuple[T] | None = None

    def _take(self) -> tuple[T] | None:
        if self._error is not None:
            return None
        before, self._sent = self._sent, (self._current(),)
        return None if before == self._sent else self._sent


class Followed(Generic[T]):
    """It stays current until it is closed or no longer referenced. Without a node, it keeps its last state."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._items: dict[Any, Any] = {}
        self._stale_since: float | None = -math.inf
        self._is_closed = False
        self._readers: set[weakref.ref[_Changes[T]]] = set()
        self._unsubscribe: Callable[[], None] = lambda: None
        self._check_blocking: Callable[[], None] = lambda: None

    @property
    def age(self) -> float:
        """0 while the copy is current, or else the seconds since it was. It is infinite before the first complete state."""
        since = self._stale_since
        return 0 if since is None else time.monotonic() - since

    def changes(self) -> Reader[T]:
        """Streams the state now and after each change. Read it as a Stream. A slow reader skips to the newest state."""
        source = _Changes(self._current)
        self._readers.add(weakref.ref(source, self._readers.discard))
        self._notify()
        return Reader(source, lambda: None, self._check_blocking)

    def close(self) -> None:
        """Stops following. The last state can still be read."""
        self._end()
        self._unsubscribe()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _current(self) -> T:
        raise NotImplementedError

    def _refresh(self) -> None:
        """Runs after the items have changed."""

    # For the one thread that feeds the copy.

    def _replace(self, items: dict[Any, Any]) -> None:
        if not self._is_closed:
            self._items = items
            self._refresh()
            self._stale_since = None
            self._notify()

    def _put(self, key: object, item: object) -> None:
        if not self._is_closed:
            put_or_delete(self._items, key, item)
            self._refresh()
            self._notify()

    def _interrupt(self) -> None:
        if self._stale_since is None:
            self._stale_since = time.monotonic()

    def _end(self) -> None:
        self._is_closed = True
        self._interrupt()
        self._notify()

    def _log_late(self) -> None:
        log.warning("no synced node has answered yet; using defaults until one does following=%r", self._name)

    def _notify(self) -> None:
        for reference in self._readers.copy():
            if (source := reference()) is not None and source._process == os.getpid():
                if self._is_closed:
                    source.fail(error_for(ECLOSED, f"{self._name} is no longer followed"))
                source._wake()


def put_or_delete(items: dict[Any, Any], key: object, item: object) -> None:
    if item is None:
        items.pop(key, None)
    else:
        items[key] = item


class FollowedShared(Followed[T]):
    def __init__(self, group: str, key: str | None) -> None:
        super().__init__(group if key is None else f"{group}/{key}")
        self._group, self._key = checked_name("group", group), key
        self._logged: dict[str, Value] = {}

    def _converted(self, key: str, default: V) -> V:
        convert = converter_for(default)
        if (value := self._items.get(key)) is None:
            return default
        result: V | None = convert(value)
        if result is not None:
            return result
        if (logged := self._logged.get(key)) is not value and logged != value:
            self._logged[key] = value
            log.warning("cannot read a shared value as %s; using the default group=%r key=%r", type(default).__name__, self._group, key)
        return default


class FollowedValue(FollowedShared[V]):
    """One shared value, from follow()."""

    value: V
    """It has the default's type, and is the default if the key is not set or cannot be converted."""

    def __init__(self, group: str, key: str, default: V) -> None:
        super().__init__(group, checked_name("key", key))
        self._default: V = default
        self._refresh()

    def __bool__(self) -> bool:
        """Otherwise `if flag:` would hold for a flag that is off."""
        return bool(self.value)

    def _refresh(self) -> None:
        self.value = self._converted(self._key or "", self._default)

    def _current(self) -> V:
        return self.value


class FollowedGroup(FollowedShared[dict[str, Value]]):
    """The shared values of a group, from follow_group()."""

    def __init__(self, group: str) -> None:
        super().__init__(group, None)

    def get(self, key: str, default: V) -> V:
        """The value in the default's type, or the default if the key is not set or cannot be converted."""
        return self._converted(key, default)

    def snapshot(self) -> dict[str, Value]:
        """The values by key, in their stored types."""
        return self._items.copy()

    def _current(self) -> dict[str, Value]:
        return self.snapshot()


class Candidate(NamedTuple):
    instance: Instance
    is_same_zone: bool = False


def sorted_instances(candidates: Iterable[Candidate]) -> list[Instance]:
    return sorted((each.instance for each in candidates), key=lambda instance: (instance.service, instance.member, instance.id))


def pick_among(service: str, candidates: Iterable[Candidate]) -> Instance:
    """The rule of docs/CLIENT.md, where `weight` is that of the present health."""
    offered = [each for each in candidates if each.instance.health.is_offered]
    nearest = [each.instance for each in offered if each.is_same_zone] or [each.instance for each in offered]
    if not nearest:
        raise error_for(CODES["GB_ENOTFOUND"], "the service has no healthy instance", about=f"pick an instance of {service!r}")
    return random.choices(nearest, [max(instance.weight, 1) for instance in nearest])[0]


class FollowedService(Followed[list[Instance]]):
    """The instances of a service, from follow_service()."""

    def __init__(self, service: str, pick: Callable[[str], Instance] | None = None) -> None:
        super().__init__(checked_name("service", service).lower())
        self._pick = pick

    @property
    def instances(self) -> list[Instance]:
        """The instances in any state, by member and id."""
        return sorted_instances(self._items.copy().values())

    def pick(self) -> Instance:
        """As Node.pick. Raises NotFoundError, or NotSyncedError before the first complete state."""
        if self._pick is not None and not self._is_closed:
            return self._pick(self._name)
        if self._stale_since == -math.inf:
            raise error_for(EAGAIN, "no synced node has answered yet", about=f"pick an instance of {self._name!r}")
        return pick_among(self._name, self._items.copy().values())

    def _current(self) -> list[Instance]:
        return self.instances
