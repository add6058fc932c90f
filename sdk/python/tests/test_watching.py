# SPDX-License-Identifier: Apache-2.0
"""What a reader of own values gets when it is behind."""

import asyncio
from unittest import mock

import goferbroke as gb
from goferbroke._events import Kind
from support import PATIENCE, NodeTest, options


def drain(stream):
    items = []
    try:
        while True:
            item = stream.get(0)
            items.append(item if isinstance(item, gb.Lagged) else (item.key, item.value))
    except TimeoutError:
        return items


class Watching(NodeTest):
    def setUp(self):
        self.a = self.node("a")

    def write(self, *changes):
        """Returns when the earlier streams have the changes. The value None deletes."""
        with self.a.watch() as later:
            for key, value in changes:
                if value is None:
                    self.a.delete("g", key)
                else:
                    self.a.set("g", key, value)
                later.get(PATIENCE)

    def test_a_reader_within_its_buffer_gets_every_change_in_order(self):
        changes = [("x", 1), ("y", 1), ("x", 2), ("x", None), ("x", 3)]
        stream = self.a.watch(buffer=len(changes))
        self.write(*changes)
        self.assertEqual(drain(stream), changes)

    def test_a_slow_reader_skips_to_the_newest_values_until_it_has_caught_up(self):
        stream = self.a.watch(buffer=2)
        self.write(("w", 1), ("x", 1), ("x", 2), ("y", 1), ("y", None), ("z", 1))
        self.assertEqual(stream.get(0).key, "w")
        self.write(("z", 2), ("w", 2))
        self.assertEqual(drain(stream), [("x", 2), ("y", None), ("z", 2), ("w", 2)])
        self.write(("x", 3), ("x", 4))
        self.assertEqual(drain(stream), [("x", 3), ("x", 4)])

    def test_a_slow_reader_gets_an_ordered_write_after_the_earlier_writes(self):
        stream = self.a.watch(buffer=1)
        self.write(("routes-6", 0), ("current", 6), ("routes-7", 0), ("current", 7))
        self.assertEqual(drain(stream), [("routes-6", 0), ("routes-7", 0), ("current", 7)])

    def test_the_same_key_of_two_members_or_groups_stays_apart(self):
        stream = self.a.watch(buffer=1)
        changes = [gb.Change(member, group, "k", 1, gb.ValueType.INT) for member in "ab" for group in "gh"]
        for change in changes:
            self.a._publish(Kind.DELTA, change)
        self.a.close(leave=False)
        self.assertEqual(list(stream), changes)

    def test_no_outdated_value_follows_a_loss_in_the_node(self):
        for buffer in (1, 3):
            stream = self.a.watch(buffer=buffer)
            self.write(("x", buffer), ("y", buffer))
            self.a._publish(Kind.DELTA, gb.Lagged(5))
            self.write(("z", buffer))
            self.assertEqual(drain(stream), [gb.Lagged(7), ("z", buffer)])

    def test_memory_is_bounded_for_large_values_and_for_many_deleted_keys(self):
        self.enterContext(mock.patch("goferbroke._waiting._BUFFER_BYTES_MAX", 10_000))
        stream = self.a.watch(buffer=4)
        self.write(*(("x", bytes([number]) * 4000) for number in range(9)))
        self.assertEqual(drain(stream), [("x", b"\x08" * 4000)])
        self.write(*((key, bytes(4000)) for key in "abc"), ("d", 1))
        self.assertEqual(drain(stream), [gb.Lagged(3), ("d", 1)])
        self.write(*((str(key), value) for key in range(100) for value in (1, None)))
        self.assertIsInstance(stream.get(0), gb.Lagged)
        self.assertLess(len(drain(stream)), 20)

    def test_asyncio(self):
        async def main():
            async with gb.AsyncNode("b", **options()) as node:
                slow, fast = node.watch(buffer=1), node.watch()
                for number in range(6):
                    node.set("g", str(number % 2), number)
                    await fast.get_async(PATIENCE)
            return [change.value async for change in slow]

        self.assertEqual(asyncio.run(main()), [4, 5])
