# SPDX-License-Identifier: Apache-2.0
"""The hook announces the cart once it can answer, and withdraws it before the port closes."""

from goferbroke.servers import gunicorn_hook

wsgi_app = "cart"
bind = "127.0.0.1:0"
workers = 2
when_ready = gunicorn_hook("cart")
