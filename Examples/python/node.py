#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A member in Python: publishes a value, answers "ping", and prints changes of members. Ctrl-C or SIGTERM makes it leave.

    pip install sdk/python
    Examples/python/node.py py-1 localhost:8081
"""

import argparse
import logging
import signal
import sys

import goferbroke


def run(name: str, cluster: str, seeds: list[str]) -> None:
    with goferbroke.Node(name, cluster=cluster, port=0, seeds=seeds, tags={"language": "python"}) as node:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, lambda *_: node.close())
        events = node.member_events()
        node.serve("ping", lambda request: f"pong to {request.sender}")
        node.set("example", "greeting", f"hello from {name}")
        print(f"listening on localhost:{node.port}", flush=True)
        for event in events:
            for member in node.members() if isinstance(event, goferbroke.Lagged) else [event.member]:
                print(member.name, member.status.name.lower(), flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="A member of a GoferBroke cluster.")
    parser.add_argument("name")
    parser.add_argument("seeds", nargs="*", metavar="HOST:PORT")
    parser.add_argument("--cluster", default="default")
    arguments = parser.parse_args()
    logging.basicConfig()
    try:
        run(arguments.name, arguments.cluster, arguments.seeds)
    except goferbroke.Error as error:
        sys.exit(f"node.py: {error}")
