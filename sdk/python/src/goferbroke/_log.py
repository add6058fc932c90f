# SPDX-License-Identifier: Apache-2.0
"""The package's logger."""

import contextlib
import logging
from typing import Any


class _Log(logging.LoggerAdapter):  # type: ignore[type-arg]
    """gevent replaces the lock of each log handler when it patches. A thread that is logging then fails, but must go on."""

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        with contextlib.suppress(RuntimeError):
            self.logger.log(level, msg, *args, stacklevel=2, **kwargs)


log = _Log(logging.getLogger("goferbroke"), {})
