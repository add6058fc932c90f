# SPDX-License-Identifier: Apache-2.0
"""Runs the member of Examples/protocol with faults that a test cannot cause from outside. It takes the same arguments.

SIGUSR1 makes the member lose all DELTAS of user lanes, and SIGUSR2 ends that. CLOCK_BEHIND sets its clock back by so many seconds.
"""

import logging
import os
import pathlib
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "Examples/protocol"))

import link
import member
import state

receive_deltas = link.Link.on_deltas
read_clock = time.time_ns


def lose_deltas(self, deltas):
    if deltas.lane == state.USER_LANE:
        logging.info("lost DELTAS with floor %d", deltas.floor)
    else:
        receive_deltas(self, deltas)


def switch(number, _):
    link.Link.on_deltas = lose_deltas if number == signal.SIGUSR1 else receive_deltas
    os.write(sys.stderr.fileno(), b"switched\n")


if __name__ == "__main__":
    signal.signal(signal.SIGUSR1, switch)
    signal.signal(signal.SIGUSR2, switch)
    time.time_ns = lambda: read_clock() - int(os.environ.get("CLOCK_BEHIND", "0")) * 10**9
    member.main()
