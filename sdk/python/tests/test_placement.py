# SPDX-License-Identifier: Apache-2.0
import goferbroke as gb
from support import PACKAGE, NodeTest


def split(text, separator):
    return tuple("" if item == "-" else item for item in text.split(separator)) if text else ()


class Placement(NodeTest):
    def vectors(self, kind):
        """The fields of the lines of one kind. The file describes their format."""
        lines = (PACKAGE / "../../Tests/Vectors/placement.txt").read_text(encoding="utf-8").splitlines()
        found = [split(line, " ")[1:] for line in lines if line.startswith(f"{kind} ")]
        self.assertGreaterEqual(len(found), 5)
        return found

    def test_shards_of_keys_match_the_vectors(self):
        for key, count, shard in self.vectors("shard"):
            table = gb.ShardTable({}, int(count))
            self.assertEqual((table.shard_of(key), table.shard_of(key.encode())), (int(shard), int(shard)))

    def test_weights_match_the_vectors(self):
        for text, draining, weight in self.vectors("weight"):
            table = gb.ShardTable({"a": {"weight": text, "draining": draining}, "b": {}}, 64)
            self.assertEqual(table, gb.ShardTable({"a": {"weight": weight}, "b": {}}, 64))

    def test_assignments_match_the_vectors(self):
        for count, replicas, members, *owners in self.vectors("assign"):
            parts = (split(member, ":") for member in split(members, ","))
            table = gb.ShardTable({name: {"zone": zone, "weight": weight} for name, zone, weight in parts}, int(count), int(replicas))
            self.assertEqual(table.owners, tuple(split(names, ",") for names in owners))
            self.assertEqual(table.owners_of("user:42"), table.owners[table.shard_of("user:42")])

    def test_bad_arguments_are_refused(self):
        for count, replicas in ((0, 1), (-1, 1), (65537, 1), (2**32 + 1, 1), (2**70, 1), (1, 0), (1, 17)):
            with self.assertRaisesRegex(gb.InvalidArgumentError, "1 to 65536 shards and 1 to 16 replicas"):
                gb.ShardTable({"a": {}}, count, replicas)
        self.assertRaisesRegex(gb.InvalidArgumentError, "name", gb.ShardTable, {"": {}}, 1)
        self.assertRaisesRegex(gb.InvalidArgumentError, "same name", gb.ShardTable, self.node("a").members() * 2, 1)
        for members, count in ((["a"], 1), ({"a": {"weight": 2}}, 1), ({"a": {}}, 1.5)):
            self.assertRaises(TypeError, gb.ShardTable, members, count)

    def test_a_nodes_table_follows_its_live_members(self):
        a, b = self.pair()
        self.assertEqual(a.shard_table(32, 2), gb.ShardTable({"a": {}, "b": {}}, 32, 2))
        b.set_tag("weight", "5")
        self.until(lambda: a.shard_table(32) == gb.ShardTable({"a": {}, "b": {"weight": "5"}}, 32))
        self.assertEqual(a.shard_table(32, 2, tags={"weight": "5"}).owners, (("b",),) * 32)
        self.assertEqual(a.shard_table(1, tags={"absent": ""}).owners, ((),))
        b.close()
        self.until(lambda: a.shard_table(32, 2).owners == (("a",),) * 32)
