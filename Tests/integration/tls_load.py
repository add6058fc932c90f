# SPDX-License-Identifier: Apache-2.0
"""Generates unauthenticated connections for test_tls_load.py, inside that test's network namespace.

usage: tls_load.py KIND COUNT SECONDS TARGET PORT SOURCE...

It keeps COUNT connections going, and replaces each one that ends. Half of them come from the first SOURCE address, and the rest
from the other addresses. It prints "started" after COUNT attempts. It stops after SECONDS or at the end of its standard input, and
prints how many connections were established and how many got an answer.
"""

import contextlib
import itertools
import random
import resource
import select
import socket
import ssl
import sys
import time

from support import SEED
from tls_support import ALPN

# Lets connect() choose the port, so that a port in TIME_WAIT can be used again.
IP_BIND_ADDRESS_NO_PORT = 24


def client_hello():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_alpn_protocols([ALPN])
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="node").do_handshake()
    return outgoing.read()


class Load:
    def __init__(self, kind, target, sources):
        self.kind = kind
        self.target = target
        self.sources = itertools.cycle([address for other in sources[1:] for address in (sources[0], other)])
        self.random = random.Random(SEED)
        self.hello = client_hello()
        self.poll = select.epoll()
        self.sockets = {}
        # For each established connection, the number of single bytes that it has sent.
        self.sent = {}
        self.established = 0
        self.answered = 0

    def open(self):
        connection = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        connection.setsockopt(socket.IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
        connection.bind((next(self.sources), 0))
        connection.connect_ex(self.target)
        self.sockets[connection.fileno()] = connection
        self.poll.register(connection, select.EPOLLOUT)

    def reopen(self, descriptor):
        self.sent.pop(descriptor, None)
        self.sockets.pop(descriptor).close()
        self.open()

    def begin(self, descriptor):
        connection = self.sockets[descriptor]
        if connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise ConnectionError
        self.established += 1
        self.sent[descriptor] = 0
        self.poll.modify(descriptor, select.EPOLLIN)
        if self.kind == "handshakes":
            # A repeated ClientHello costs this side nothing, and the node a key exchange and a signature each time.
            connection.send(self.hello)
        elif self.kind == "random":
            # The prefixes get random bytes past the detection of the protocol: a TLS record header, and a frame header.
            prefix = self.random.choice((b"", self.hello[:5], self.hello[:9], b"GB\x01\x01"))
            connection.send(prefix + self.random.randbytes(self.random.choice((1, 100, 4096, 65536))))
        elif self.kind == "slow":
            self.send_byte(descriptor)

    def send_byte(self, descriptor):
        self.sockets[descriptor].send(self.hello[self.sent[descriptor]:][:1])
        self.sent[descriptor] += 1

    def serve(self, descriptor):
        with contextlib.suppress(OSError):
            if descriptor not in self.sent:
                self.begin(descriptor)
                return
            self.answered += bool(self.sockets[descriptor].recv(65536))
        self.reopen(descriptor)

    def run(self, count, seconds):
        end, next_byte = time.monotonic() + seconds, time.monotonic() + 1
        for _ in range(count):
            self.open()
        print("started", flush=True)
        self.poll.register(sys.stdin, select.EPOLLIN)
        while time.monotonic() < end:
            for descriptor, _ in self.poll.poll(0.1):
                if descriptor == sys.stdin.fileno():
                    return
                self.serve(descriptor)
            if self.kind == "slow" and time.monotonic() >= next_byte:
                next_byte += 1
                for descriptor in self.sent:
                    with contextlib.suppress(OSError):
                        self.send_byte(descriptor)


def main():
    kind, count, seconds, target, port, *sources = sys.argv[1:]
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (int(count) + 100, max(most, int(count) + 100)))
    load = Load(kind, (target, int(port)), sources)
    load.run(int(count), float(seconds))
    print(f"established={load.established} answered={load.answered}", flush=True)


if __name__ == "__main__":
    main()
