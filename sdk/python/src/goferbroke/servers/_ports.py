# SPDX-License-Identifier: Apache-2.0
"""Finds out where a server listens, by connecting to it."""

import contextlib
import enum
import ipaddress
import socket

from .._runtime import unpatched

_CONNECT_SECONDS = 1
# On Linux, only a server that listens on all addresses accepts connections here. That also finds one behind NAT.
_OTHER_LOOPBACK = "127.0.0.2"


class Reach(enum.Enum):
    CLOSED = enum.auto()
    ONLY_LOOPBACK = enum.auto()
    OPEN = enum.auto()


def _accepts(host: str, port: int) -> bool:
    try:
        # A str would import a codec on this thread, and gunicorn may fork in the middle of that.
        addresses = unpatched(socket, "getaddrinfo")(host.encode(), port, type=socket.SOCK_STREAM)
    except OSError:
        return False
    for family, _, _, _, address in addresses:
        with contextlib.suppress(OSError), unpatched(socket, "socket")(family) as connection:
            connection.settimeout(_CONNECT_SECONDS)
            connection.connect(address)
            connection.shutdown(socket.SHUT_RDWR)  # A worker that was forked just now would keep it open.
            return True
    return False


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
