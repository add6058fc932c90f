# SPDX-License-Identifier: Apache-2.0
"""The Python forms of problems, statistics and metrics."""

import datetime
import logging
import shutil

import goferbroke as gb
from support import PATIENCE, NodeTest


class Monitoring(NodeTest):
    def test_a_problem_is_listed_and_logged_at_its_level(self):
        folder = self.folder() / "data"
        a = self.node("a", data_directory=folder)
        self.assertEqual(a.problems(), [])
        with self.assertLogs("goferbroke", logging.ERROR) as logs:
            shutil.rmtree(folder)
            a.set("g", "k", 1)
            self.assertRaises(gb.StorageError, a.flush)
            self.until(lambda: a.problems() and logs.records)
            (problem,), (record,) = a.problems(), logs.records
        self.assertRaises(gb.StorageError, a.close)
        self.assertEqual((problem.severity, record.levelno), (gb.Severity.ERROR, logging.ERROR))
        self.assertTrue(record.getMessage().startswith(problem.summary.partition(" (")[0]))
        self.assertIn(f"problem={problem.code}", record.getMessage())
        self.assertIn(repr(problem.advice), record.getMessage())
        self.assertLess(abs(datetime.datetime.now(datetime.UTC) - problem.since), datetime.timedelta(seconds=PATIENCE))

    def test_statistics_and_metrics(self):
        a, _ = self.pair()
        self.until(lambda: a.statistics().members_alive == 2)
        self.assertGreater(a.statistics().bytes_sent, 0)
        self.assertIn("\nprocess_cpu_seconds_total", a.metrics())
        self.assertNotIn("\nprocess_", a.metrics(process=False))
        self.assertTrue(a.metrics().endswith("\n"))
