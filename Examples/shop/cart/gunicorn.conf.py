# SPDX-License-Identifier: Apache-2.0
"""The hook announces the cart once it can answer, and withdraws it before the port closes."""

import os

from goferbroke.servers import gunicorn_hook

host = os.environ.get("SHOP_HOST", "127.0.0.1")
port = os.environ.get("SHOP_PORT", "0")

wsgi_app = "cart"
bind = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
workers = 2
when_ready = gunicorn_hook("cart", health_path="/health")
