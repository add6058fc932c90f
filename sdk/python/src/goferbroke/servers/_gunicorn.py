# SPDX-License-Identifier: Apache-2.0
"""gunicorn's master holds the instance, because it holds the port. So workers can come and go without a gap."""

import contextlib
import dataclasses
import mmap
from collections.abc import Callable
from typing import Any

from .._instances import ServiceDefinition, definition_of
from ..client import Client
from ._offer import Offer, check_definition


def gunicorn_hook(service: str | ServiceDefinition, port: int | None = None, *, client: Client | None = None) -> Callable[[Any], None]:
    """For gunicorn.conf.py: `when_ready = gunicorn_hook("cart")`. Without `client`, it makes a Client(reconnect=True).

    Without a port, or with 0, the instance has that of the first TCP address in `bind`.
    """
    definition = definition_of(service, (port or 0) if isinstance(service, str) else port, {})
    check_definition(dataclasses.replace(definition, port=definition.port or 1))  # The port may not be known yet.

    def when_ready(server: Any) -> None:
        if not definition.port and _bound_port(server) is None:
            # gunicorn prints a RuntimeError without a traceback, and exits.
            raise RuntimeError(f"cannot announce {definition.service!r}: gunicorn has no TCP port; give gunicorn_hook the proxy's port")
        has_booted = _watch_first_worker(server)
        offer = Offer(client, definition, lambda: (definition.port or _bound_port(server)) if has_booted() else None)
        offer.delay_stop_signals()
        offer.start()

    return when_ready


def _bound_port(server: Any) -> int | None:
    addresses = list(server.cfg.address) if server.cfg.reuse_port else []  # Then only the workers have sockets.
    for listener in server.LISTENERS:
        with contextlib.suppress(OSError, AttributeError):  # The master has just closed it.
            addresses.append(listener.getsockname())
    return next((address[1] for address in addresses if isinstance(address, tuple) and address[1]), None)


def _watch_first_worker(server: Any) -> Callable[[], bool]:
    """The port opens before any worker has imported the application, which may be slow or fail."""
    booted = mmap.mmap(-1, 1)  # shared with the workers
    settings = server.cfg
    users_hook = settings.post_worker_init

    def post_worker_init(worker: Any) -> None:
        users_hook(worker)
        booted[0] = 1

    settings.set("post_worker_init", post_worker_init)
    # SIGHUP replaces the settings, and with them this hook.
    return lambda: booted[0] == 1 or server.cfg is not settings
