# SPDX-License-Identifier: Apache-2.0
"""The Python member of test_rolling_restart.py. It takes NAME DATA-DIRECTORY SEED…, and has no cluster settings of its own.

It counts up live/counter, and prints "synced PORT" once. It prints a line for each deletion, death and forgotten member that it sees.
It reads commands from standard input: "store", "set SIZE" and "rest" (stop counting). It leaves when its input ends.
"""

import pathlib
import sys
import threading

import goferbroke

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
from rolling import CLUSTER, STORED  # noqa: E402


def say(text):
    # One write, so that the lines of different threads do not mix.
    sys.stdout.write(text + "\n")
    sys.stdout.flush()


def report_changes(changes):
    for change in changes:
        if isinstance(change, goferbroke.Lagged):
            say("lagged")
        elif change.value is None:
            say(f"deleted {change.member} {change.group} {change.key}")


def report_members(events):
    for event in events:
        if isinstance(event, goferbroke.Lagged):
            say("lagged")
        elif event.change is goferbroke.MemberChange.FORGOTTEN:
            say(f"forgotten {event.member.name}")
        elif event.member.status is goferbroke.Status.DEAD:
            say(f"dead {event.member.name}")


def count(node, is_resting):
    while True:
        node.set("live", "counter", (node.get("live", "counter") or 0) + 1)
        if is_resting.wait(0.02):
            return


def main(name, folder, *seeds):
    with goferbroke.Node(name, cluster=CLUSTER, host="127.0.0.1", port=0, seeds=seeds, data_directory=folder, tags={"name": name}) as node:
        is_resting = threading.Event()
        counter = threading.Thread(target=count, args=(node, is_resting), daemon=True)
        threading.Thread(target=report_members, args=(node.member_events(),), daemon=True).start()
        counter.start()
        node.wait_synced()
        # The values of the first sync could overflow the node's event queue. No other member restarts before this point.
        threading.Thread(target=report_changes, args=(node.watch(buffer=100_000),), daemon=True).start()
        say(f"synced {node.port}")
        for line in sys.stdin:
            match line.split():
                case ["store"]:
                    for key, value in STORED.items():
                        node.set("stored", key, value)
                case ["set", size]:
                    try:
                        node.set("large", "k", bytes(int(size)))
                        say(f"set {size}: accepted")
                    except goferbroke.InvalidArgumentError as error:
                        say(f"set {size}: {error}")
                case ["rest"]:
                    is_resting.set()
                    counter.join()
                    say(f"counted {node.get('live', 'counter')}")


if __name__ == "__main__":
    main(*sys.argv[1:])
