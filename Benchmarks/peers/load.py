# SPDX-License-Identifier: Apache-2.0
"""The phases "load", in which all members write, and "loss", in which the network drops packets."""

import dataclasses
import heapq
import random
import re
import time
from collections.abc import Callable

import partition
from cluster import Cluster, Node, loopback_bytes
from measure import Plan, Samples

UPDATE = re.compile(rb"load-\d{3}-\d{3}")  # the writer's number, and the number of its update
UPDATE_BYTES = 12
LOSS_PERCENTS = (2, 10, 30)


class Deliveries:
    """The delay of each counted update at each other node. An update that a node reports twice counts once."""

    def __init__(self) -> None:
        self.written_at: dict[bytes, tuple[Node, float]] = {}
        self.delays: dict[tuple[Node, bytes], float] = {}

    def read(self, node: Node) -> None:
        now = time.monotonic()
        for text in UPDATE.findall(node.told):
            writer, written_at = self.written_at.get(text, (node, now))
            if writer is not node:
                self.delays.setdefault((node, text), now - written_at)
        node.told = node.told[1 - UPDATE_BYTES :]  # the next read may complete an update


@dataclasses.dataclass
class Period:
    """The updates that were written in one counted period, and what the whole cluster spent meanwhile."""

    updates: set[bytes]
    sent_bytes: int
    cpu_seconds: float


class Writers:
    """Makes every node write about once a second, each at its own moment."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.deliveries = Deliveries()
        now = time.monotonic()
        self.schedule = sorted((now + random.random(), index, 0) for index in range(len(cluster.nodes)))

    def run(self, seconds: float, is_counted: bool = False) -> None:
        end = time.monotonic() + seconds
        while self.schedule[0][0] < end:
            due, index, number = self.schedule[0]
            # Rounds of gossip have a fixed period, so the writes must not.
            heapq.heapreplace(self.schedule, (due + random.uniform(0.9, 1.1), index, number + 1))
            node = self.cluster.nodes[index]
            text = f"load-{node.number:03}-{number:03}"
            request = self.cluster.update_request(node, text)
            self.cluster.wait(self.deliveries.read, self.cluster.nodes, due)
            if is_counted:
                self.deliveries.written_at[text.encode()] = node, time.monotonic()
            self.cluster.write(node, request)
        self.cluster.wait(self.deliveries.read, self.cluster.nodes, end)

    def count_period(self, seconds: float) -> Period:
        earlier = set(self.deliveries.written_at)
        bytes_before = loopback_bytes()
        cpu_before = self.cluster.cpu_seconds()
        self.run(seconds, is_counted=True)
        return Period(set(self.deliveries.written_at) - earlier, loopback_bytes() - bytes_before, self.cluster.cpu_seconds() - cpu_before)


def load_phase(cluster: Cluster, samples: Samples, plan: Plan, start: Callable[[], None]) -> None:
    """The nodes also write before and after the counted time, so that its work and its deliveries are those of a steady load."""
    start()
    cluster.connect_all()
    cluster.listen(plan.warm_seconds)
    writers = Writers(cluster)
    writers.run(plan.load_margin_seconds)
    periods = [writers.count_period(plan.load_seconds) for _ in range(plan.periods)]
    writers.run(plan.load_margin_seconds)

    samples.delays = list(writers.deliveries.delays.values())
    samples.arrived = [len(samples.delays) / (len(writers.deliveries.written_at) * (len(cluster.nodes) - 1))]
    for period in periods:
        delivered = sum(text in period.updates for _, text in writers.deliveries.delays)
        if delivered == 0:
            raise OSError("no update arrived")
        samples.cpu.append(period.cpu_seconds / delivered)
        samples.traffic.append(period.sent_bytes / delivered)


def loss_phase(cluster: Cluster, samples: Samples, plan: Plan, start: Callable[[], None]) -> None:
    """All processes keep running, so every death is false."""
    start()
    cluster.connect_all()
    cluster.listen(plan.warm_seconds)
    for percent in LOSS_PERCENTS:
        partition.drop_randomly(percent)
        cluster.listen(plan.loss_seconds)
        deaths = [re.compile(cluster.death_pattern(victim)) for victim in cluster.nodes]
        reports = [sum(len(death.findall(node.told)) for node in cluster.nodes) for death in deaths]
        samples.false_deaths.append(sum(count > 0 for count in reports))
        samples.death_reports.append(sum(reports))
