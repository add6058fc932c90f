# SPDX-License-Identifier: Apache-2.0
"""Logging cannot end one of the package's threads."""

import logging
import threading
import unittest

from goferbroke._log import log


class LogTests(unittest.TestCase):
    def test_a_handler_whose_lock_is_replaced_meanwhile_raises_nothing(self):
        lines = []

        class Patched(logging.Handler):
            def emit(self, record):
                lines.append(record.getMessage())
                self.lock = threading.RLock()

        handler = Patched()
        logger = logging.getLogger("goferbroke")
        logger.addHandler(handler)
        self.addCleanup(logger.removeHandler, handler)
        log.warning("line %d", 1)
        self.assertEqual(lines, ["line 1"])
