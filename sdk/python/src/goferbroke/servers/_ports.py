# SPDX-License-Identifier: Apache-2.0
"""Finds out where a server listens, by connecting to it."""

import contextlib
import enum
import ipaddress
import socket
from collections.abc import Iterator
from typing import Any, NamedTuple

from .._runtime import unpatched

_CONNECT_SECONDS = 1
# On Linux, only a server that listens on all addresses accepts connections here. That also finds one behind NAT.
_OTHER_LOOPBACK = "127.0.0.2"


class Reach(enum.Enum):
    CLOSED = enum.auto()
    ONLY_LOOPBACK = enum.auto()
    OPEN = enum.auto()


class _Address(NamedTuple):
    family: int
    socket_address: Any


def _resolve(host: str, port: int) -> list[_Address]:
    try:
        # A str would import a codec on this thread, and gunicorn may fork in the middle of that.
        found = unpatched(socket, "getaddrinfo")(host.encode(), port, type=socket.SOCK_STREAM)
    except OSError:
        return []
    return [_Address(family, address) for family, _, _, _, address in found]


@contextlib.contextmanager
def _connect(address: _Address, timeout: float) -> Iterator[socket.socket]:
    with unpatched(socket, "socket")(address.family) as connection:
        connection.settimeout(timeout)
        connection.connect(address.socket_address)
        try:
            yield connection
        finally:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)  # A worker that was forked just now would keep it open.


def _accepts(host: str, port: int) -> bool:
    for address in _resolve(host, port):
        with contextlib.suppress(OSError), _connect(address, _CONNECT_SECONDS):
            return True
    return False


class Target:
    """Where this process reaches its server: at the instance's address, or else on loopback, as in a container behind NAT."""

    def __init__(self, host: str | None, port: int) -> None:
        announced = [] if host is None else _resolve(host, port)
        self._announced = announced
        self._addresses = list(dict.fromkeys(announced + _resolve("127.0.0.1", port) + _resolve("::1", port)))

    @contextlib.contextmanager
    def connect(self, timeout: float) -> Iterator[socket.socket]:
        """If no address accepts, it raises the OSError of the one that accepted last."""
        errors = []
        with contextlib.ExitStack() as cleanup:
            for address in self._addresses:
                try:
                    connection = cleanup.enter_context(_connect(address, timeout))
                except OSError as error:
                    errors.append(error)
                    continue
                self._prefer(address)
                yield connection
                return
        raise errors[0]

    def _prefer(self, address: _Address) -> None:
        # If the server answers at the announced address, the same port on loopback may belong to another program.
        candidates = self._announced if address in self._announced else self._addresses
        self._addresses = [address, *(other for other in candidates if other != address)]


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def is_taken(host: str | None, port: int) -> bool:
    """Whether something already accepts connections on loopback, or at `host`."""
    return probe(host, port) is not Reach.CLOSED


def probe(host: str | None, port: int) -> Reach:
    """`host` is the instance's address, if that is known."""
    # Loopback comes first, so that a server which starts between two attempts is not taken for one that listens only there.
    is_on_loopback = _accepts("127.0.0.1", port) or _accepts("::1", port)
    if is_on_loopback and (host is None or _is_loopback(host) or _accepts(_OTHER_LOOPBACK, port)):
        return Reach.OPEN
    if host is not None and _accepts(host, port):
        return Reach.OPEN
    return Reach.ONLY_LOOPBACK if is_on_loopback else Reach.CLOSED
