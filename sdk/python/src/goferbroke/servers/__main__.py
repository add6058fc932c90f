# SPDX-License-Identifier: Apache-2.0
"""Runs a server and announces it. This is for uWSGI, whose master runs no Python code before it stops its workers."""

import argparse
import signal
import subprocess
import sys

from .._errors import Error
from .._instances import ServiceDefinition
from ..client import Client
from ._offer import STOP_SIGNALS, Offer, check_definition

_PASSED_SIGNALS = (*STOP_SIGNALS, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m goferbroke.servers",
        description="Runs a server, and announces it once its port accepts connections. It gets SIGTERM after the withdrawal.",
    )
    parser.add_argument("--node", help="the node's name, socket or HOST:PORT; by default $GOFER_NODE, or your only node")
    parser.add_argument("--token-file", help="a token for the node's client port")
    parser.add_argument("--address", help="the instance's address; by default the node's")
    parser.add_argument("--tag", action="append", default=[], help="a tag of the instance; may be repeated")
    parser.add_argument("--settle-time", type=float, default=1, metavar="SECONDS", help="the wait after the withdrawal; by default 1")
    parser.add_argument("service")
    parser.add_argument("port", type=int)
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the server and its arguments")
    return parser


def main() -> int:
    parser = _parser()
    given = parser.parse_args()
    if not given.command:
        parser.error("give the server's command after the port")
    try:
        definition = ServiceDefinition(given.service, given.port, address=given.address, tags=given.tag)
        check_definition(definition)
        client = Client(given.node, token_file=given.token_file, reconnect=True, settle_time=given.settle_time)
        offer = Offer(client, definition, lambda: definition.port)
        server = subprocess.Popen(given.command, close_fds=False)
    except (Error, OSError) as error:
        parser.error(str(error))
    for number in _PASSED_SIGNALS:
        signal.signal(number, lambda received, _: server.send_signal(received))
    offer.delay_stop_signals()
    offer.start()
    status = server.wait()
    return status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main())
