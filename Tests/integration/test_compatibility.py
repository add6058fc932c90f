# SPDX-License-Identifier: Apache-2.0
"""Today's `gofer` with a data directory and a node of the released version.

RELEASED_C_NODE names the C example of that version; `scripts/test compat` builds it.
"""

import json
import os
import shutil
import subprocess
import time
import unittest

import network
from client import Client
from support import CLUSTER, ROOT, Case, alive, interrupt, wait_until

FIXTURE = ROOT / "Tests/Compatibility/0.1/data-directory"
RELEASED_C_NODE = os.environ.get("RELEASED_C_NODE", "")


class DataDirectoryTests(Case):
    def setUp(self):
        # The node dials a localhost address that the directory remembers. It must not reach a real service there.
        self.network = None if network.obstacle() else network.Network(1)
        if self.network:
            self.addCleanup(self.network.close)
        super().setUp()

    def start_on_a_copy(self):
        data = self.place.folder / "data"
        shutil.copytree(FIXTURE / "data", data, copy_function=shutil.copyfile)
        data.chmod(0o700)
        if not self.network:
            (data / "addresses").unlink()
            return self.place.found("keeper", "--data-directory", str(data), cluster="fixture")
        node = self.place.launch(
            "keeper", "--node-port", "8081", "--seed", "127.0.0.1:8081", "--data-directory", str(data),
            cluster="fixture", within=self.network.inside(1),
        )
        wait_until(lambda: not node.is_running or node.ask("members").code == 0, lambda: f"the node answers:\n{node.text}")
        if not node.is_running:
            self.fail(f"the node refuses the released data directory with exit code {node.end()}:\n{node.text}")
        return node

    def test_live_keys_are_restored_and_removed_keys_are_not(self):
        expected = [json.loads(line) for line in (FIXTURE / "expected.jsonl").read_text().splitlines()]
        self.assertEqual(len(expected), 31)
        node = self.start_on_a_copy()
        with Client(node.socket) as client:
            for stored in expected:
                found = client.ask(verb="get", node="keeper", group=stored["group"], key=stored["key"])
                # A restart takes a new generation, and a TTL counts down.
                del stored["generation"]
                if "ttl_ms" in stored:
                    self.assertTrue(0 < found.get("ttl_ms", 0) <= stored.pop("ttl_ms"), found)
                else:
                    self.assertNotIn("ttl_ms", found)
                # Answers may gain fields.
                self.assertEqual({field: found.get(field) for field in stored}, stored, found)
            for group, key in (("history", "deleted"), ("ttl", "expired")):
                found = client.ask(verb="get", node="keeper", group=group, key=key)
                self.assertEqual(found.get("error", {}).get("code"), "not_found", found)


@unittest.skipUnless(RELEASED_C_NODE, "the mixed cluster needs the released C node, which is built from Git history")
class MixedClusterTests(Case):
    def start_released(self, *seeds):
        options = [word for seed in seeds for word in ("--seed", seed.address)]
        node = self.place.run([RELEASED_C_NODE, "--cluster", CLUSTER, "--name", "released", *options], stdin=subprocess.PIPE)
        node.address = node.expect(r"^listening (\S+)")[1][1]
        node.expect(r"^joined \d")
        return node

    def assert_membership_and_values_flow(self, released, current):
        for node in current:
            released.expect(rf"^member {node.name} alive")
            wait_until(lambda n=node: alive(n) == len(current) + 1, f"{node.name} knows all members")

        released.say("set g k from the release")
        for node in current:
            wait_until(lambda n=node: n.ask("get", "released", "g", "k").output == "from the release\n", f"{node.name} has the value")
        released.say("delete g k")
        for node in current:
            wait_until(lambda n=node: n.ask("get", "released", "g", "k").code == 2, f"{node.name} sees the deletion")

        for node in current:
            self.assert_exit(node.ask("set", "g", "k", "-7", "--type", "int"), 0)
            released.expect(rf"^delta {node.name} g k = -7$")
            self.assert_exit(node.ask("delete", "g", "k"), 0)
            released.expect(rf"^delta {node.name} g k deleted$")

    def assert_too_old_and_not_waited_for(self, released, node):
        """Waiting for the released node would outlast the test's patience."""
        receipt = {"complete": True, "confirmed": ["n2"], "too_old": ["released"], "missing": {}}
        self.assert_exit(node.ask("tags", "set", "role=api"), 0)
        written = node.ask("set", "g", "confirmed", "x", "--ordered", "--wait", "all", "--timeout", "1h", "--json")
        self.assertEqual((written.code, written.json["receipt"]), (0, receipt), written)
        self.assert_exit(node.ask("set", "g", "other", "x", "--wait", "2", "--timeout", "1h"), 1, "of the 2 required")
        event = node.ask("event", "deploy", "--timeout", "1h")
        self.assert_exit(event, 0)
        self.assertIn("too old to receive it: released\n", event.output)
        self.assert_exit(node.ask("query", "uptime", "--timeout", "1h"), 1, "n2 (no handler), released (too old)")
        self.assertEqual(node.ask("request", "released", "uptime", "--timeout", "1h", "--json").error_json["code"], "peer_too_old")
        self.assert_exit(node.ask("wait", "--synced"), 0)
        released.expect(r"^delta n1 g confirmed = x$")
        self.assertTrue(released.is_running)

    def test_a_released_node_joins_current_nodes_and_leaves(self):
        current = self.place.cluster(2)
        self.assert_exit(current[1].ask("set", "g", "early", "before the join"), 0)
        released = self.start_released(current[0])
        released.expect(r"^delta n2 g early = before the join$")
        self.assert_membership_and_values_flow(released, current)
        self.assert_too_old_and_not_waited_for(released, current[0])

        killed = time.monotonic()
        current[1].kill()
        released.expect(r"^member n2 dead", after=killed)
        self.assertEqual(interrupt(released), 0)
        wait_until(lambda: current[0].status_of("released") == "left", "n1 sees the released node leave")

    def test_current_nodes_join_a_released_node_and_notice_its_crash(self):
        released = self.start_released()
        released.say("set g early before the join")
        released.expect(r"^ok set")
        current = [self.place.join(name, released) for name in ("n1", "n2", "n3")]
        for node in current:
            wait_until(lambda n=node: n.ask("get", "released", "g", "early").output == "before the join\n", f"{node.name} has the value")
        self.assert_membership_and_values_flow(released, current)
        self.assert_exit(current[0].ask("wait", "--synced"), 0)

        self.assertEqual(interrupt(current.pop()), 0)
        released.expect(r"^member n3 left")
        released.kill()
        for node in current:
            wait_until(lambda n=node: n.status_of("released") == "dead", f"{node.name} declares the released node dead")
