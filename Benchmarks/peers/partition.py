# SPDX-License-Identifier: Apache-2.0
"""Splits a cluster, or drops some of its packets. Call this only inside the cluster's own network namespace.

On loopback, the source address of a connection does not identify the node that dialled. So each half runs under its own group id,
and a connection to the other half gets a mark when it is opened. A cut drops the marked packets on arrival, without any error.
"""

import subprocess

from cluster import Node

GROUPS = (61001, 61002)


def nft(script: str) -> None:
    subprocess.run(["nft", "-f", "-"], input=script, text=True, check=True)


def divide(nodes: list[Node]) -> tuple[list[Node], list[Node]]:
    """Assigns the nodes, which must not have started yet, to two halves."""
    sides = nodes[: len(nodes) // 2], nodes[len(nodes) // 2 :]
    lines = [
        "add table ip peers",
        "add chain ip peers marks { type filter hook output priority 0; }",
        "add chain ip peers cut { type filter hook input priority 0; }",
    ]
    for group, side, other in zip(GROUPS, sides, sides[::-1], strict=True):
        for node in side:
            node.group = group
        for mark, targets in enumerate((side, other)):
            addresses = ", ".join(node.address for node in targets)
            lines.append(f"add rule ip peers marks ct state new meta skgid {group} ip daddr {{ {addresses} }} ct mark set {mark}")
    nft("\n".join(lines) + "\n")
    return sides


def cut() -> None:
    nft("add rule ip peers cut ct mark 1 drop\n")


def heal() -> None:
    nft("flush chain ip peers cut\n")


def drop_randomly(percent: int) -> None:
    """Replaces the previous rate. Packets are dropped on arrival, because the sender would get an error otherwise."""
    lines = [
        "add table ip peers",
        "add chain ip peers loss { type filter hook input priority 0; }",
        "flush chain ip peers loss",
        f"add rule ip peers loss numgen random mod 100 < {percent} drop",
    ]
    nft("\n".join(lines) + "\n")
