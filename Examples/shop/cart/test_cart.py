# SPDX-License-Identifier: Apache-2.0
"""The cart on the client's stand-in. It needs no node."""

import io
import unittest
from unittest import mock

from goferbroke.testing import FakeClient

fake = FakeClient()
with mock.patch("goferbroke.client.Client", return_value=fake):
    import cart


class CartTests(unittest.TestCase):
    def test_it_shows_the_flag_and_asks_for_the_price(self) -> None:
        fake.node.set_shared("flags", "sale", True)
        fake.node.set_instances("prices", ["127.0.0.1:9000"])
        with mock.patch.object(cart.http, "open", return_value=io.BytesIO(b"3 EUR")) as request:
            page = cart.application({"SERVER_PORT": "8000"}, mock.Mock())
        self.assertEqual(page, [b"cart:8000 sale=true\n3 EUR"])
        request.assert_called_once_with("http://127.0.0.1:9000/", timeout=10)
