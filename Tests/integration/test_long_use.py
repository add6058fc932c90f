# SPDX-License-Identifier: Apache-2.0
"""Three nodes with short retention run while members join and leave, and every key, service and client is new.

Their private memory must be flat in the last third of the run. LONG_USE_MINUTES sets its length (default: 30).
"""

import os
import pathlib
import re
import signal
import statistics
import time
from typing import Any

from client import Client
from support import Case, Node

SECONDS = round(60 * float(os.environ.get("LONG_USE_MINUTES", "30")))
SECONDS_PER_JOIN = 4
# A node remembers its latest 4,096 calls and 8,192 purged shared keys. This rate fills both in the first ten minutes.
KEYS_PER_CLIENT = 8
SETTINGS = {
    "GOFERBROKE_CLUSTER_TOMBSTONE_GRACE": "10s",
    "GOFERBROKE_CLUSTER_DEAD_MEMBER_RETENTION": "10s",
    "GOFERBROKE_CLUSTER_MAX_SHARED_TOMBSTONES": "100",
}
# Between the medians of the last two thirds. While the allocated bytes stay level, the allocator takes and returns up to 1 MiB.
GROWTH_KIB_MAX = 1024
# A minute's new keys of three clients: the own ones, and the shared ones on two holders.
HELD_KEYS_MAX = 60 * 3 * 3 * KEYS_PER_CLIENT


def private_kib(node: Node) -> int:
    status = pathlib.Path(f"/proc/{node.popen.pid}/status").read_text()
    return sum(int(size) for size in re.findall(r"^(?:RssAnon|VmSwap):\s*(\d+)", status, re.MULTILINE))


class LongUse(Case):
    def ask(self, client: Client, **request: object) -> Any:
        answer = client.ask(**request)
        self.assertNotIn("error", answer, request)
        return answer

    def use(self, node: Node, name: str) -> None:
        """One client's visit. Nothing that it makes outlasts it by more than a second."""
        with Client(node.socket) as client:
            self.ask(client, verb="wait_synced", timeout_ms=15_000)
            client.send({"verb": "watch", "group": name})
            for number in range(KEYS_PER_CLIENT):
                key = f"{name}-{number}"
                self.ask(client, verb="set", group=name, key=key, value="session", ttl_ms=1000)
                self.ask(client, verb="shared_set", group=name, key=key, value="flag")
                self.ask(client, verb="shared_delete", group=name, key=key)
                self.ask(client, verb="event", name=key, payload="hello")
            self.ask(client, verb="announce", instance={"service": name, "port": 8000})
            self.ask(client, verb="withdraw", id=name)
            self.ask(client, verb="emit", name=name, payload="hello")

    def run_job(self, name: str, seed: Node) -> None:
        job = self.place.join(name, seed)
        self.use(job, name)
        job.send(signal.SIGTERM)
        self.assertEqual(job.end(), 0, job.text)
        job.popen.stdout.close()
        self.place.processes.remove(job)

    def start_servers(self) -> list[Node]:
        self.place.environment.update(SETTINGS)
        seed = self.place.found("a", "--data-directory", str(self.place.folder / "a"))
        nodes = [seed, *(self.place.join(name, seed, arguments=["--data-directory", str(self.place.folder / name)]) for name in "bc")]
        # With these, each join is a transfer in several chunks.
        for node in nodes:
            with Client(node.socket) as client:
                for number in range(20):
                    self.ask(client, verb="set", group="app", key=f"fixed-{number}", value="x" * 10_000)
        return nodes

    def held_keys(self, node: Node) -> int:
        with Client(node.socket) as client:
            return int(self.ask(client, verb="info")["map"]["keys"])

    def test_memory_is_flat(self) -> None:
        nodes = self.start_servers()
        samples: dict[str, list[int]] = {node.name: [] for node in nodes}
        began = time.monotonic()
        for second in range(1, SECONDS + 1):
            for node in nodes:
                samples[node.name].append(private_kib(node))
                self.use(node, f"{node.name}-{second}")
            if second % SECONDS_PER_JOIN == 0:
                self.run_job(f"job-{second}", nodes[0])
            if second % 60 == 0:
                keys = [self.held_keys(node) for node in nodes]
                memory = [statistics.median_low(sizes[-60:]) for sizes in samples.values()]
                print(f"minute {second // 60}: {memory} KiB, {keys} keys", flush=True)
                self.assertLess(max(keys), HELD_KEYS_MAX)
            time.sleep(max(0, began + second - time.monotonic()))
        third = SECONDS // 3
        for name, sizes in samples.items():
            before = statistics.median_low(sizes[-2 * third : -third])
            after = statistics.median_low(sizes[-third:])
            print(f"soak: node {name} had {before} KiB, and then {after} KiB")
            with self.subTest(name):
                self.assertLessEqual(after - before, GROWTH_KIB_MAX)
