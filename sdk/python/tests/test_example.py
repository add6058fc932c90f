# SPDX-License-Identifier: Apache-2.0
import subprocess
import sys

import goferbroke as gb
from support import CLUSTER, PACKAGE, PATIENCE, NodeTest, next_where


class Example(NodeTest):
    def start(self, seed):
        command = [sys.executable, PACKAGE.parents[1] / "Examples/python/node.py", "py", f"127.0.0.1:{seed.port}", "--cluster", CLUSTER]
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        self.until(lambda: seed.get("example", "greeting", member="py") == "hello from py")
        self.assertIn("listening on", process.stdout.readline())
        return process

    def test_it_answers_prints_members_and_leaves(self):
        a = self.node("a")
        events = a.member_events()
        process = self.start(a)
        self.assertEqual(a.request("py", "ping", timeout=PATIENCE), b"pong to a")
        self.node("late", a)
        self.assertIn("late alive\n", process.stdout)
        process.terminate()
        self.assertEqual(process.wait(PATIENCE), 0)
        next_where(events, lambda event: (event.member.name, event.member.status) == ("py", gb.Status.LEFT))

    def test_its_death_is_noticed(self):
        a, _ = self.pair()
        events = a.member_events()
        self.start(a).kill()
        next_where(events, lambda event: (event.member.name, event.member.status) == ("py", gb.Status.DEAD))
