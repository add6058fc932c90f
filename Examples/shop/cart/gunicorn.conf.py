# SPDX-License-Identifier: Apache-2.0
"""Every worker announces the same instance, which lasts while any of them runs."""

import signal
import sys
import threading
from typing import Any

wsgi_app = "cart"
bind = "127.0.0.1:0"
workers = 2


def post_worker_init(worker: Any) -> None:
    announcement = sys.modules[wsgi_app].gofer.announce("cart", worker.sockets[0].getsockname()[1])

    def stop() -> None:
        announcement.withdraw()  # first, so that callers turn away while the last worker still answers
        worker.alive = False
        signal.raise_signal(signal.SIGWINCH)  # wakes an idle worker

    signal.signal(signal.SIGTERM, lambda *_: threading.Thread(target=stop).start())
