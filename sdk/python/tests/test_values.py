# SPDX-License-Identifier: Apache-2.0
import math

import goferbroke as gb
from goferbroke import ValueType as T
from support import PATIENCE, NodeTest

RANGES = {T.INT: (-(2**63), 2**63 - 1)}
for bits in (8, 16, 32, 64):
    RANGES[T[f"INT{bits}"]] = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1)
    RANGES[T[f"UINT{bits}"]] = (0, 2**bits - 1)
SAMPLES = {T.STRING: ("", "é\0✓"), T.BYTES: (b"", b"\0\xff"), T.FLOAT64: (-1.5, math.inf), T.BOOL: (False, True), **RANGES}


class Values(NodeTest):
    def test_every_type_reaches_another_member(self):
        a, b = self.pair()
        self.assertEqual(len(SAMPLES), 13)
        for kind, values in SAMPLES.items():
            for index, value in enumerate(values):
                a.set(kind.name, str(index), value, type=kind)
                self.assertEqual(a.wait_receipt(kind.name, str(index), timeout=PATIENCE).answers, {"b": b""})
                self.assertEqual(b.entry(kind.name, str(index), member="a"), gb.Entry("a", kind.name, str(index), value, kind))
                self.assertIs(type(b.get(kind.name, str(index), member="a")), type(value))

    def test_plain_values_get_default_types(self):
        a = self.node("a")
        for key, value in enumerate(["s", b"b", bytearray(b"b"), 1, 1.0, True]):
            a.set("g", str(key), value)
        a.set("other", "k", 1)
        self.assertEqual([entry.type for entry in a.entries("g")], [T.STRING, T.BYTES, T.BYTES, T.INT, T.FLOAT64, T.BOOL])
        self.assertEqual(len(a.entries()), 7)

    def test_values_that_do_not_fit_are_refused(self):
        a = self.node("a")
        cases = [(None, None), ([1], None), (2**63, None), ("1", T.INT), (1.0, T.INT), (True, T.INT), (1, T.BOOL), (1, T.BYTES)]
        cases += [(b"x", T.STRING), (10**400, T.FLOAT64), (1, 99)]
        cases += [(value, kind) for kind, (low, high) in RANGES.items() for value in (low - 1, high + 1)]
        for value, kind in cases:
            with self.subTest(value=value, kind=kind), self.assertRaisesRegex(gb.WrongTypeError, "GB_ETYPE"):
                a.set("g", "k", value, type=kind)
        for ttl in (0, -1, math.nan, math.inf, 2**64):
            self.assertRaisesRegex(gb.InvalidArgumentError, "ttl", a.set, "g", "k", 1, ttl=ttl)
        self.assertRaisesRegex(gb.InvalidArgumentError, "GB_EGROUP", a.set, "system", "k", 1)
        self.assertRaisesRegex(gb.InvalidArgumentError, "GB_EVALUE_SIZE", a.set, "g", "k", bytes(5 << 20))
        self.assertRaises(TypeError, a.set, "g", 1, 1)
        self.assertRaises(UnicodeError, a.set, "g", "k", "\ud800")
        self.assertEqual(a.entries(), [])

    def test_entries_cover_the_same_members_as_a_watch(self):
        a, b = self.pair()
        a.set("g", "k", 1)
        b.set("g", "k", 2)
        b.wait_receipt("g", "k", timeout=PATIENCE)
        self.assertEqual([(entry.member, entry.value) for entry in a.entries("g")], [("a", 1), ("b", 2)])
        self.assertEqual([entry.value for entry in a.entries(member="b")], [2])

    def test_missing_values(self):
        a = self.node("a")
        self.assertIsNone(a.get("g", "k"))
        self.assertIsNone(a.get("g", "k", member="nobody"))
        self.assertFalse(a.delete("g", "k"))
        self.assertRaisesRegex(gb.NotFoundError, "g/k of 'a'", a.entry, "g", "k")
        self.assertRaises(gb.UnknownMemberError, a.entries, member="nobody")

    def test_a_watch_sees_changes_deletions_and_expiry(self):
        a, b = self.pair()
        with b.watch("g", "k", member="a") as changes:
            a.set("g", "other", 0)
            b.set("g", "k", 0)
            a.set("g", "k", 1)
            self.assertEqual(changes.get(PATIENCE), gb.Change("a", "g", "k", 1, T.INT))
            self.assertTrue(a.delete("g", "k"))
            self.assertEqual(changes.get(PATIENCE), gb.Change("a", "g", "k", None, None))
            a.set("g", "k", 2)
            self.assertEqual(changes.get(PATIENCE).value, 2)
            a.set("g", "k", 3, ttl=0.05)
            self.until(lambda: b.get("g", "k", member="a") is None)
            self.assertIn(changes.get(PATIENCE).value, (3, None))
        self.assertLessEqual(len(list(changes)), 1)
        self.assertRaises(gb.ClosedError, changes.get)

    def test_names_that_are_not_utf_8(self):
        a, b = self.pair()
        group, key = "g\udcfe", "k\0\udcff"
        changes = b.watch(group, key)
        a.set(group, key, 1)
        a.wait_receipt(group, key, timeout=PATIENCE)
        self.assertEqual(changes.get(PATIENCE), gb.Change("a", group, key, 1, T.INT))
        self.assertEqual(b.entries(group), [gb.Entry("a", group, key, 1, T.INT)])
        self.assertEqual((b.get(group, key, member="a"), b.entry(group, key, member="a").value), (1, 1))
        self.assertTrue(a.delete(group, key))
        self.assertEqual(changes.get(PATIENCE), gb.Change("a", group, key, None, None))

    def test_the_data_directory_keeps_values(self):
        folder = self.folder()
        with self.node("a", data_directory=folder) as a:
            a.set("g", "k", 7, type=T.UINT8)
            a.flush()
            self.assertRaisesRegex(gb.Error, "GB_EBUSY", self.node, "a", data_directory=folder)
        self.assertEqual(self.node("a", data_directory=folder).entries(), [gb.Entry("a", "g", "k", 7, T.UINT8)])
        self.assertRaises(gb.InvalidArgumentError, self.node("b").flush)
