# SPDX-License-Identifier: Apache-2.0
"""What is particular to Python's stand-ins. Tests/conformance compares them with real clients."""

import asyncio
import unittest
from unittest import mock

import goferbroke as gb
from goferbroke.testing import AsyncFakeClient, FakeClient


class StandIn(unittest.TestCase):
    def test_the_application_and_the_test_share_values(self):
        with FakeClient("web-1", reconnect=True) as client:
            flag = client.follow("flags", "sale", False)
            client.set_shared("flags", "sale", "on", wait="all")
            self.assertEqual((flag.value, flag.age_or_none, client.get_shared("flags", "sale")), (True, 0, "on"))
            client.node.delete_shared("flags", "sale")
            self.assertEqual((flag.value, client.get_shared("flags", "sale")), (False, None))
            self.assertRaises(NotImplementedError, client.request, "a", "topic")
            self.assertRaises(NotImplementedError, client.watch)
        self.assertFalse(flag.is_current)
        self.assertRaises(gb.ClosedError, client.ping)

    def test_a_value_can_be_patched(self):
        flag = FakeClient().follow("flags", "sale", False)
        with mock.patch.object(flag, "value", True):
            self.assertTrue(flag)
        self.assertFalse(flag)

    def test_a_test_can_set_a_fallback(self):
        client = FakeClient()
        client.node.set_instances("prices", [gb.Instance("prices", "a", "prices", "127.0.0.1", 1, is_fallback=True)])
        self.assertRaises(gb.NotFoundError, client.pick, "prices")
        self.assertTrue(client.pick("prices", fallback=60).is_fallback)
        for wrong in (True, -1, float("nan")):
            self.assertRaises(gb.InvalidArgumentError, client.pick, "prices", fallback=wrong)

    def test_asyncio(self):
        async def main():
            async with AsyncFakeClient() as client:
                client.node.set_instances("cart", ["[::1]:1"])
                carts = await client.follow_service("cart")
                self.assertEqual(carts.pick().host_port, "[::1]:1")
                await client.announce("cart", 8000, tags=["v2"], ttl=5)
                self.assertEqual(client.node.announced, [carts.pick(tag="v2")])
            self.assertEqual(client.node.announced, [])

        asyncio.run(main())
