# SPDX-License-Identifier: Apache-2.0
"""uvicorn opens its port after the lifespan has begun, and closes it before the lifespan ends. So the lifespan alone is not enough."""

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, MutableMapping
from typing import Any

from .._instances import ServiceDefinition, definition_of
from ..client import AsyncClient, Client
from ..client._errors import log
from ..testing import AsyncFakeClient, FakeClient
from ._offer import Offer, check_definition
from ._ports import is_taken

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Message, Receive, Send], Awaitable[None]]
_BIND_SECONDS = 0.5


class AnnounceMiddleware:
    """Announces an ASGI application while uvicorn serves it. Without `client`, it makes a Client(reconnect=True).

        app.add_middleware(AnnounceMiddleware, "cart", 8000)  # FastAPI and Starlette
        app = AnnounceMiddleware(app, "cart", 8000)           # any framework
    """

    def __init__(
        self, app: Application, service: str | ServiceDefinition, port: int | None = None, *, client: Client | AsyncClient | None = None
    ) -> None:
        self._app = app
        self._definition = definition_of(service, port, {})
        check_definition(self._definition)
        self._client = client

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await _Lifespan(self._announced(), receive, send).run(self._app, scope)
        else:
            await self._app(scope, receive, send)

    @contextlib.asynccontextmanager
    async def _announced(self) -> AsyncIterator[None]:
        # A unit test has no port to wait for.
        if isinstance(self._client, FakeClient):
            with self._client.announce(self._definition):
                yield
        elif isinstance(self._client, AsyncFakeClient):
            async with await self._client.announce(self._definition):
                yield
        else:
            offer = Offer(self._client, self._definition, lambda: self._definition.port)
            offer.delay_stop_signals()
            # An open port belongs to another worker, or to another program. In that case uvicorn is about to fail.
            offer.start(_BIND_SECONDS if is_taken(None, self._definition.port) else 0)
            try:
                yield
            finally:
                if offer.stop():
                    await offer.ended.wait_async(None)


class _Lifespan:
    """Passes the lifespan's messages on. The offer begins after the application's startup, and ends before its shutdown."""

    def __init__(self, offer: contextlib.AbstractAsyncContextManager[None], receive: Receive, send: Send) -> None:
        self._offer = offer
        self._withdrawal = contextlib.AsyncExitStack()
        self._receive_from_server = receive
        self._send_to_server = send
        self._has_begun = False

    async def run(self, app: Application, scope: Message) -> None:
        async with self._withdrawal:
            await self._run_application(app, scope)
            if not self._has_begun:
                await self._receive()
                await self._send({"type": "lifespan.startup.complete"})
                await self._receive()
                await self._send({"type": "lifespan.shutdown.complete"})

    async def _run_application(self, app: Application, scope: Message) -> None:
        try:
            await app(scope, self._receive, self._send)
        except Exception as error:
            if self._has_begun:
                raise
            log.info("the application has no lifespan of its own cause=%r", error)  # That is how Django says so.

    async def _receive(self) -> Message:
        self._has_begun = True
        message = await self._receive_from_server()
        if message["type"] == "lifespan.shutdown":
            await self._withdrawal.aclose()
        return message

    async def _send(self, message: Message) -> None:
        if message["type"] == "lifespan.startup.complete":
            await self._withdrawal.enter_async_context(self._offer)
        await self._send_to_server(message)
