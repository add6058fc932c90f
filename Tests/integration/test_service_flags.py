# SPDX-License-Identifier: Apache-2.0
"""Mistakes in the arguments of gofer services add."""

from support import Case


class AddTests(Case):
    def test_a_mistake_is_named_before_a_node_is_asked(self) -> None:
        for arguments, words in (
            (("web=10.9.7:80",), "four numbers"),
            (("web=80", "--meta", "version"), "KEY=VALUE after --meta"),
            (("web=80 id=a", "--id", "b"), "each option once"),
            (("web=80", "--tag", ""), "a value for the tag"),
            (("web=80", "--weight", "0"), "a weight from 1"),
            (("web=80", "--ttl", "30"), "add a unit"),
            (("web=80,api=90", "--tag", "a"), "describe one instance"),
        ):
            with self.subTest(arguments):
                self.assert_exit(self.place.gofer("services", "add", *arguments), 64, words)
