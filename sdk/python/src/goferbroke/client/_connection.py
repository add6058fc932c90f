# SPDX-License-Identifier: Apache-2.0
"""One connection to a node. One thread or task uses it at a time; only interrupt() is for the others."""

import contextlib
import errno
import os
import socket
import ssl
import time
import weakref
from collections.abc import Sequence
from typing import Any

from .._errors import Error
from . import _wire
from ._errors import DisconnectedError, disconnected, failure, no_node
from ._tls import Credentials
from ._waiters import Waiter

_READ_SIZE = 256 << 10
# A stream whose node has vanished without closing the connection ends after about 30 s.
_KEEPALIVE = {"TCP_KEEPIDLE": 15, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}

_connections: "weakref.WeakSet[Connection]" = weakref.WeakSet()


def _close_inherited() -> None:
    """A child's copy would keep a call or a served topic open after the parent has ended."""
    for connection in list(_connections):
        connection.close()


os.register_at_fork(after_in_child=_close_inherited)


class Connection:
    cluster = node = ""
    is_waiting = False
    """Stays true if an exception, such as KeyboardInterrupt, came while receive() was waiting. No bytes are lost then."""

    def __init__(self, family: int, name: str) -> None:
        self.name = name
        self.process = os.getpid()
        self.last_used = time.monotonic()
        self._decoder = _wire.Decoder()
        self._last_id = 0
        self._socket = socket.socket(family, socket.SOCK_STREAM)
        self._socket.setblocking(False)
        _connections.add(self)

    def __del__(self) -> None:
        if hasattr(self, "_socket"):
            self._socket.close()

    def interrupt(self) -> None:
        """Ends the connection and wakes its user. In a forked child it does nothing, because it would end the parent's too."""
        if self.process == os.getpid():
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # SSLSocket's own method would switch to plain text.

    def close(self) -> None:
        self.interrupt()
        with contextlib.suppress(OSError):
            self._socket.close()

    async def connect(self, waiter: Waiter, address: Any, deadline: float) -> None:
        """Raises OSError."""
        if self._socket.family != socket.AF_UNIX:
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in _KEEPALIVE.items():
                if hasattr(socket, option):
                    self._socket.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)
        while (code := self._socket.connect_ex(address)) not in (0, errno.EISCONN):
            if code not in (errno.EINPROGRESS, errno.EALREADY, errno.EAGAIN):
                raise OSError(code, os.strerror(code))
            if time.monotonic() >= deadline:
                raise OSError(errno.ETIMEDOUT, os.strerror(errno.ETIMEDOUT))
            if code == errno.EAGAIN:  # The backlog of a Unix socket is full, and nothing signals when it has room.
                await waiter.ready([], min(deadline, time.monotonic() + 0.01))
            else:
                await waiter.ready([self._socket], deadline, to_write=True)
                if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                    raise OSError(code, os.strerror(code))

    async def greet(self, waiter: Waiter, credentials: Credentials | None, host: str, deadline: float) -> None:
        token, context = (b"", None) if credentials is None else credentials.current()
        try:
            if credentials is not None and context is not None:
                credentials.check_node(await self._start_tls(waiter, context, host, deadline))
            with contextlib.suppress(DisconnectedError):  # The read has the better explanation: a TLS alert or REJECT.
                await self._write(waiter, _wire.hello(token), deadline)
            self.cluster, self.node = _wire.parse_welcome((await self.receive(waiter, deadline)).payload)
        except TimeoutError:
            raise no_node(f"{self.name} did not answer the handshake in time") from None
        except DisconnectedError as error:
            # In TLS 1.3, a client learns only at its first read that its certificate was refused.
            if isinstance(error.__cause__, ssl.SSLError) and not isinstance(error.__cause__, ssl.SSLEOFError):
                raise failure("GB_ETLS", f"{error.message}; check the client's certificate") from error.__cause__
            raise no_node(f"{self.name} did not accept the client: {error.message}") from error.__cause__

    async def _start_tls(self, waiter: Waiter, context: ssl.SSLContext, host: str, deadline: float) -> ssl.SSLSocket:
        try:
            self._socket = secured = context.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
            while time.monotonic() < deadline:
                try:
                    secured.do_handshake()
                    return secured
                except (ssl.SSLWantReadError, ssl.SSLWantWriteError) as wish:
                    to_write = isinstance(wish, ssl.SSLWantWriteError)
                await waiter.ready([secured], deadline, to_write=to_write)
        except (ssl.SSLEOFError, ConnectionError) as error:
            raise no_node(f"{self.name} ended the TLS handshake; check that the node has TLS on and is below its client limit") from error
        except OSError as error:
            raise failure("GB_ETLS", f"the TLS handshake with {self.name} failed: {error}") from error
        raise self._timeout()

    def _timeout(self) -> Error:
        return failure("GB_ETIMEDOUT", f"the node at {self.name} did not answer in time")

    async def send(self, waiter: Waiter, kind: int, payload: bytes, deadline: float, request_id: int = 0) -> int:
        """Returns the request's id, which is a new one unless it is given."""
        if not request_id:
            # Id 1 is used once, so that later requests never collide with a stream that was opened first.
            request_id = self._last_id = self._last_id + 1 if self._last_id < 2**32 - 1 else 2
        await self._write(waiter, _wire.encode(kind, request_id, payload), deadline)
        return request_id

    async def _write(self, waiter: Waiter, data: bytes, deadline: float) -> None:
        rest = memoryview(data)
        while rest:
            try:
                rest = rest[self._socket.send(rest) :]
                continue
            except (BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError) as wish:
                to_write = not isinstance(wish, ssl.SSLWantReadError)
            except OSError as error:
                raise disconnected(f"cannot write to {self.name}: {error}") from error
            if time.monotonic() >= deadline:
                raise self._timeout()
            await waiter.ready([self._socket], deadline, to_write=to_write)

    async def receive(self, waiter: Waiter, deadline: float) -> _wire.Frame:
        while (frame := await self.poll(waiter, deadline)) is None:
            if time.monotonic() >= deadline:
                raise self._timeout()
        return frame

    async def poll(self, waiter: Waiter, deadline: float, others: Sequence[socket.socket] = ()) -> _wire.Frame | None:
        """Waits and reads at most once. It reads only if no frame is buffered, so the buffer holds one frame and one read."""
        self.is_waiting = False
        if (frame := self._decoder.next()) is not None:
            return frame
        # Waiting before every read lets other tasks run while a stream is busy.
        if not (isinstance(self._socket, ssl.SSLSocket) and self._socket.pending()):
            self.is_waiting = True
            await waiter.ready([self._socket, *others], deadline)
            self.is_waiting = False
        self._read()
        return self._decoder.next()

    def _read(self) -> bool:
        try:
            data = self._socket.recv(_READ_SIZE)
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            return False
        except OSError as error:
            raise disconnected(f"the connection to {self.name} ended: {error}") from error
        if not data:
            raise disconnected(f"the connection to {self.name} ended")
        self._decoder.feed(data)
        return True

    async def is_usable(self, waiter: Waiter, deadline: float) -> bool:
        """Checks an idle connection before a request is sent, because afterwards it is too late to use another one."""
        try:
            if self._read() or self._decoder.next() is not None:
                return False
            # A host that has restarted, or a firewall that has forgotten the connection, sends nothing by itself.
            now = time.monotonic()
            if self._socket.family != socket.AF_UNIX and now - self.last_used > 1:
                deadline = now + min(1, (deadline - now) / 2)
                await self.send(waiter, _wire.PING, b"", deadline)
                return (await self.receive(waiter, deadline)).kind == _wire.PONG
        except Error:
            return False
        return True
