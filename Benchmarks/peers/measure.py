# SPDX-License-Identifier: Apache-2.0
"""The one method by which every product is measured."""

import random
import signal

from cluster import loopback_bytes

SETTLE_SECONDS = 30  # from then on memberlist and serf exchange their whole state, once in 30 s
UPDATE_SECONDS_MAX = 10
DEATH_SECONDS_MAX = 90


class Samples:
    """What was found of a product in all its turns."""

    def __init__(self):
        self.propagation = []  # seconds, one for each update
        self.traffic = []  # bytes a second and node, one for each turn, as the next
        self.cpu = []  # seconds a second and node
        self.private = []  # bytes a node
        self.resident = []  # bytes a node
        self.killed = []  # seconds until all others knew
        self.frozen = []  # the same


def measure(cluster, samples, seconds, trials):
    """A turn: starts the cluster, adds to the samples what it does, and leaves it with two nodes lost."""
    cluster.start()
    cluster.listen(SETTLE_SECONDS)
    measure_idle(cluster, samples, seconds)
    cluster.connect_all()
    cluster.listen(1)
    for number in range(trials):
        samples.propagation.append(propagation(cluster, f"update-{number:04}"))
        # Rounds of gossip have a beat: updates must not.
        cluster.listen(random.uniform(0.05, 0.25))
    samples.killed.append(detection(cluster, cluster.nodes[-1], signal.SIGKILL))
    cluster.listen(1)
    samples.frozen.append(detection(cluster, cluster.nodes[-2], signal.SIGSTOP))


def measure_idle(cluster, samples, seconds):
    nodes = cluster.nodes
    bytes_before, cpu_before = loopback_bytes(), sum(node.cpu_seconds() for node in nodes)
    cluster.listen(seconds)
    samples.traffic.append((loopback_bytes() - bytes_before) / seconds / len(nodes))
    samples.cpu.append((sum(node.cpu_seconds() for node in nodes) - cpu_before) / seconds / len(nodes))
    private, resident = zip(*(node.memory() for node in nodes))
    samples.private.append(sum(private) / len(nodes))
    samples.resident.append(sum(resident) / len(nodes))


def propagation(cluster, text):
    """Seconds from one node's order to tell the others until the last of them has heard it."""
    sender, *others = random.sample(cluster.nodes, len(cluster.nodes))
    return cluster.seconds_until(
        lambda: cluster.send(sender, text), lambda node: text.encode() in node.told, others, UPDATE_SECONDS_MAX
    )


def detection(cluster, victim, number):
    """Seconds from the signal until the last of the others says that the victim is dead."""
    others = [node for node in cluster.nodes if node is not victim and not node.is_killed]
    return cluster.seconds_until(
        lambda: cluster.signal(victim, number), lambda node: cluster.has_failed(node.told, victim), others, DEATH_SECONDS_MAX
    )
