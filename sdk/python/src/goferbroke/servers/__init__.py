# SPDX-License-Identifier: Apache-2.0
"""Announces a web server once its port accepts connections, and withdraws it before the port closes. SERVERS.md has the recipes."""

from ._asgi import AnnounceMiddleware
from ._gunicorn import gunicorn_hook

__all__ = ["AnnounceMiddleware", "gunicorn_hook"]
