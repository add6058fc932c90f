# SPDX-License-Identifier: Apache-2.0
"""The plain data of the service catalog. It needs no compiled extension."""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from typing import Any


class Health(enum.StrEnum):
    """Whether an instance should get requests, and if not, why. A check has one of the first four states."""

    # In the order of their numbers in services.h.
    HEALTHY = "healthy"
    WARNING = "warning"
    STARTING = "starting"
    FAILING = "failing"
    DRAINING = "draining"
    DEAD = "dead"
    UNREACHABLE = "unreachable"
    """Its address is another host's loopback address."""
    UNKNOWN = "unknown"
    """A state of a later release."""

    @classmethod
    def _missing_(cls, value: object) -> "Health":
        return cls.UNKNOWN

    @property
    def is_offered(self) -> bool:
        return self in (Health.HEALTHY, Health.WARNING)


@dataclass(frozen=True)
class Check:
    """One opinion on an instance's health. In a definition, `health` is its first state. `name` and `kind` are for people.

    It fails after `ttl` seconds without a report. For `grace` seconds after it became STARTING, a failure is ignored.
    """

    id: str
    health: Health = Health.STARTING
    output: str = ""
    name: str = ""
    kind: str = ""
    ttl: float | None = None
    grace: float = 0


@dataclass(frozen=True)
class ServiceDefinition:
    """An instance to announce. It may have 64 tags, 64 pairs of metadata, 32 checks, and 16 KiB of text in all."""

    service: str
    """Up to 63 letters, digits, underscores and inner hyphens."""
    port: int
    _: KW_ONLY
    id: str | None = None
    """Unique on the member; by default the service's name in lower case."""
    address: str | None = None
    """An IP address or host name; by default the member's."""
    tags: Sequence[str] = field(default=(), hash=False)
    metadata: Mapping[str, str] = field(default_factory=dict, hash=False)
    weight: int = 1
    """Its share of requests, from 1 to 65535."""
    warning_weight: int | None = None
    """Its share in the state WARNING; by default `weight`."""
    ttl: float | None = None
    """If set, it begins healthy, and fails after so many seconds without a report."""
    checks: Sequence[Check] = field(default=(), hash=False)
    """The application reports their results, and the worst one decides."""


def definition_of(service: str | ServiceDefinition, port: int | None, options: Mapping[str, Any]) -> ServiceDefinition:
    if isinstance(service, str) and port is not None:
        return ServiceDefinition(service, port, **options)
    if isinstance(service, ServiceDefinition) and port is None and not options:
        return service
    raise TypeError('give a service and its port, as in announce("web", 8000, ttl=5), or only a goferbroke.ServiceDefinition')


def default_id(service: str, address: str | None, port: int) -> str:
    return f"{service.lower()}-{address}-{port}" if address else f"{service.lower()}-{port}"


@dataclass(frozen=True)
class Instance:
    """A snapshot of one entry of the service catalog."""

    service: str
    member: str
    id: str
    host: str
    """Where to connect: its own address or its member's; empty if it has none."""
    port: int
    health: Health = Health.HEALTHY
    output: str = ""
    """That of its worst check, or the reason for its drain."""
    zone: str = ""
    weight: int = 1
    warning_weight: int = 1
    tags: tuple[str, ...] = ()
    metadata: Mapping[str, str] = field(default_factory=dict, hash=False)
    checks: tuple[Check, ...] = ()
    is_fallback: bool = False
    """Whether pick() found no offered instance, and chose this one because it was offered when its node was last heard."""
    is_timed_out: bool = False
    """Whether it is FAILING only because checks got no answer in time. It may be busy, or hang."""

    @property
    def host_port(self) -> str:
        """HOST:PORT for a URL, with an IPv6 address in brackets."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"
