# SPDX-License-Identifier: Apache-2.0
"""The rule for IPv4 addresses."""

import unittest

import goferbroke as gb
from goferbroke.client._ipv4 import standard_host
from support import PACKAGE


class Addresses(unittest.TestCase):
    def test_hosts_are_read_as_the_vectors_say(self):
        lines = (PACKAGE.parents[1] / "Tests/Vectors/ipv4.txt").read_text().splitlines()
        for host, result in (line.split() for line in lines if not line.startswith("#")):
            with self.subTest(host):
                if result == "ambiguous":
                    self.assertRaisesRegex(gb.Error, "octal", standard_host, host)
                else:
                    self.assertEqual(standard_host(host), {"other": host, "irregular": None}.get(result, result))
