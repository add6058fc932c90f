# SPDX-License-Identifier: Apache-2.0
"""A Zenoh peer: prints the updates and values that it receives, and the members that come and go.

usage: zenoh_node.py NAME ADDRESS [PEER...]

It opens its session after the first line of input. Each further line is "send TEXT" or "store TEXT".
"""

import json
import os
import sys
from collections.abc import Callable
from typing import Any

import zenoh  # type: ignore[import]
from zenoh import ext


def direct(function: Callable[[Any], None]) -> Any:
    """Runs the callback on Zenoh's own thread. By default the binding hands each sample to a further Python thread."""
    return zenoh.handlers.Callback(function, indirect=False)


def print_payload(sample: Any) -> None:
    os.write(1, sample.payload.to_bytes() + b"\n")


def print_member(sample: Any) -> None:
    change = "joined" if sample.kind == zenoh.SampleKind.PUT else "failed"
    os.write(1, f"{change} {str(sample.key_expr).removeprefix('members/')}\n".encode())


def main(name: str, address: str, *peers: str) -> None:
    settings = {
        "mode": "peer",
        "listen": {"endpoints": [f"tcp/{address}:7447"]},
        "connect": {"endpoints": [f"tcp/{peer}:7447" for peer in peers]},
        # With gossip scouting, one join costs seconds of CPU time in a cluster of 50. A list of peers avoids that.
        "scouting": {"multicast": {"enabled": False}, "gossip": {"enabled": False}},
        # By default, opening a session can wait 500 ms for further peers.
        "open": {"return_conditions": {"connect_scouted": False, "declares": False}},
        "transport": {"shared_memory": {"enabled": False}},
        "timestamping": {"enabled": True},  # the publisher's cache needs it
    }
    os.write(1, b"loaded\n")
    sys.stdin.buffer.readline()
    with zenoh.open(zenoh.Config.from_json5(json.dumps(settings))) as session:
        history = ext.HistoryConfig(detect_late_publishers=True, max_samples=1)
        # An entity is undeclared when its last reference goes.
        _entities = [
            ext.declare_advanced_subscriber(session, "state/*", direct(print_payload), history=history),
            session.declare_subscriber("updates", direct(print_payload)),
            session.liveliness().declare_subscriber("members/*", direct(print_member), history=True),
            session.liveliness().declare_token(f"members/{name}"),
        ]
        publishers = {
            b"send": session.declare_publisher("updates", express=True),
            b"store": ext.declare_advanced_publisher(session, f"state/{name}", cache=ext.CacheConfig(1), publisher_detection=True),
        }
        os.write(1, b"ready\n")
        for line in sys.stdin.buffer:
            verb, text = line.split()
            publishers[verb].put(text)


if __name__ == "__main__":
    main(*sys.argv[1:])
