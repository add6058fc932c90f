# SPDX-License-Identifier: Apache-2.0
"""Upgrades five nodes in turn, under writes. UPGRADE_FROM_GOFER names the `gofer` to start from: a build of commit 6a68d4a."""

import os
import unittest

from rolling import RollingCase

UPGRADE_FROM_GOFER = os.environ.get("UPGRADE_FROM_GOFER", "")
NAMES = ("n1", "n2", "n3", "n4", "n5")


@unittest.skipUnless(UPGRADE_FROM_GOFER, "tests with a released gofer run in scripts/test long mixed-releases")
class RollingUpgradeTests(RollingCase):
    def upgrade(self, order):
        for name in NAMES:
            self.store_values(self.start(name, os.path.abspath(UPGRADE_FROM_GOFER)))
        old_nodes = list(self.nodes.values())
        settings = self.change_setting("Cluster.SuspicionTime", "7s")

        for name in order:
            self.stop(name)
            self.assert_settings(self.start(name), settings)

        self.wait_for_values()
        for node in self.nodes.values():
            self.assert_settings(node, settings)
        self.assert_no_deaths()
        # An old node reports the values of a restarted member as deleted, and then sets them again. An upgraded node must not.
        self.assertEqual([(node.name, owner) for node, owner in self.deletions() if node not in old_nodes], [])

    def test_no_value_or_setting_is_lost_if_their_writer_goes_first(self):
        self.upgrade(NAMES)

    def test_no_value_or_setting_is_lost_if_their_writer_goes_last(self):
        self.upgrade(reversed(NAMES))
