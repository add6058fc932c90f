# SPDX-License-Identifier: Apache-2.0
"""Rolls four `gofer` nodes and a Python member under writes: twice, or ten times in a long run.

scripts/test names an interpreter that has the Python package in SDK_PYTHON.
"""

import collections
import os
import subprocess

from rolling import MAX_VALUE_SIZE, RollingCase
from support import ROOT

IS_LONG = bool(os.environ.get("GB_TEST_LONG"))
ROLLS = 10 if IS_LONG else 2
NAMES = ("n1", "n2", "n3", "n4")
# It sorts first, so it gets every duty that falls to the first member by name.
PYTHON = "a-python"
# A live setting whose effect a Python program can see. It must be well above the time of one restart.
RETENTION = "15s" if IS_LONG else "8s"


class RollingRestartTests(RollingCase):
    def setUp(self):
        super().setUp()
        self.programs = []

    @property
    def python(self):
        return self.programs[-1]

    def start_python(self):
        command = [os.environ["SDK_PYTHON"], str(ROOT / "Tests/integration/members/rolling_member.py")]
        arguments = [PYTHON, str(self.place.folder / PYTHON), *self.addresses.values()]
        self.programs.append(self.place.run(command + arguments, stdin=subprocess.PIPE))
        self.addresses[PYTHON] = "127.0.0.1:" + self.python.expect(r"^synced (\d+)$")[1][1]

    def rest_python(self):
        self.python.say("rest")
        self.counters[PYTHON] = int(self.python.expect(r"^counted (\d+)$")[1][1])

    def stop_python(self):
        self.rest_python()
        del self.addresses[PYTHON]
        self.python.popen.stdin.close()
        self.assertEqual(self.python.end(), 0, self.python.text)

    def assert_python_limits_values(self):
        self.python.say(f"set {MAX_VALUE_SIZE + 1}")
        self.assertIn("GB_EVALUE_SIZE", self.python.expect(r"^set \d+: (.*)")[1][1])

    def assert_restarts_were_invisible(self):
        self.assertEqual({(node.name, owner): count for (node, owner), count in self.deletions().items()}, {})
        self.assert_no_deaths()
        self.assertEqual([entry for entry in self.member_events() if entry[2]["tags"] != {"name": entry[2]["name"]}], [])
        self.assertIn("member_restarted", {event for _, event, _ in self.member_events()})
        for node, watch, _ in self.followers:
            counts = collections.Counter((item["node"], item["key"]) for _, item in watch.items() if item.get("group") == "stored")
            self.assertEqual([key for key, count in counts.items() if count > 1][:5], [], f"{node.name} repeated unchanged values")
        for program in self.programs:
            self.assertIsNone(program.find("^(deleted|dead|forgotten|lagged)"), program.text[:2000])

    def test_watchers_see_no_deletion_and_no_death_and_the_settings_stay(self):
        for name in NAMES:
            self.store_values(self.start(name))
        self.start_python()
        self.python.say("store")
        settings = self.change_setting("Cluster.DeadMemberRetention", RETENTION)

        for _ in range(ROLLS):
            for name in NAMES:
                self.stop(name)
                self.assert_settings(self.start(name), settings)
            self.stop_python()
            self.start_python()
            self.assert_python_limits_values()

        self.rest_python()
        self.wait_for_values()
        self.assert_restarts_were_invisible()
        for node in self.nodes.values():
            self.assert_settings(node, settings)

        # The Python member is alone now, so only its own setting can make it forget the others. The default is a day.
        for name in NAMES:
            self.stop(name)
        for name in NAMES:
            self.python.expect(f"^forgotten {name}$")
