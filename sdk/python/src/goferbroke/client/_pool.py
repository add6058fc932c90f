# SPDX-License-Identifier: Apache-2.0
"""The connections of one client in one process.

A request has a connection to itself. So no thread has to read for the others, a slow stream delays nothing else, and a
request that is interrupted is cancelled by closing its connection.
"""

import contextlib
import time
import weakref
from collections import deque

from .._errors import Error
from .._runtime import process_id
from ._connection import Connection
from ._dialing import Dialer
from ._errors import failure, no_node
from ._retrying import Absence
from ._waiters import Turns, Waiter


def closed_error() -> Error:
    return failure("GB_ECLOSED", "the client is closed")


class Pool:
    def __init__(self, dialer: Dialer, waiter: Waiter, size: int, absence: Absence) -> None:
        self.absence = absence
        self._is_closed = False
        self._process = process_id()
        self._dialer, self._waiter = dialer, waiter
        # Calls have their own limit, so that those that wait for other members cannot hold up reads and writes.
        message = f"all {size} connections were in use until the timeout, and nothing was sent; raise max_connections"
        self.plain_turns, self.call_turns = Turns(size, message), Turns(size, message)
        # A node drops connections when too many from one address are in their handshake.
        self._dial_turns = Turns(4, "")
        # A node limits its clients, so a burst must not leave many connections behind. The oldest is dropped, which closes it.
        self._idle: deque[Connection] = deque(maxlen=(size + 1) // 2)
        self._all: set[weakref.ref[Connection]] = set()

    @property
    def is_closed(self) -> bool:
        """It is closed in a forked child, where gevent keeps running the parent's greenlets."""
        return self._is_closed or self._process != process_id()

    async def dial(self, deadline: float, waiter: Waiter | None = None) -> Connection:
        waiter = waiter or self._waiter
        if self.is_closed:
            raise closed_error()
        with self._dial_turns.ticket() as ticket:
            try:
                if ticket is not None:
                    await waiter.result(ticket, deadline)
            except TimeoutError:
                raise no_node("the node did not answer earlier handshakes in time") from None
            with self.absence.attempt(deadline):
                connection = await self._dialer.dial(waiter, deadline)
        self._all.add(weakref.ref(connection, self._all.discard))
        if self.is_closed:
            connection.close()
            raise closed_error()
        return connection

    async def take(self, deadline: float) -> Connection:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                break
            with contextlib.ExitStack() as cleanup:
                cleanup.callback(connection.close)
                if await connection.is_usable(self._waiter, deadline):
                    cleanup.pop_all()
                    return connection
            self._idle.clear()  # The others are older.
        return await self.dial(deadline)

    def give_back(self, connection: Connection) -> None:
        connection.last_used = time.monotonic()
        self._idle.append(connection)
        if self.is_closed:
            self._idle.clear()

    def close(self) -> None:
        self._is_closed = True
        self._idle.clear()
        for reference in self._all.copy():
            if (connection := reference()) is not None:
                connection.interrupt()
