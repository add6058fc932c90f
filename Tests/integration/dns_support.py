# SPDX-License-Identifier: Apache-2.0
"""Asks a node's DNS server: with dig, and with plain sockets for what dig cannot send."""

import re
import struct
import subprocess

from support import PATIENCE, wait_until


def dns_port(node):
    return int(node.expect(r"node started.* dns=\S*:(\d+)")[1][1])


def serving(node, server="127.0.0.1", domain="gofer"):
    """The node's DNS port, once it has synced."""
    port = dns_port(node)
    wait_until(lambda: dig(port, domain, "SOA", server=server).status == "NOERROR", f"{node.name} answers")
    return port


class Reply:
    """The last response that dig printed. A record is (owner, TTL, type, data)."""

    def __init__(self, text):
        self.text = text
        last = text.rpartition("->>HEADER<<-")[2]
        header = re.search(r"status: (\w+),.*\n;; flags:([a-z ]*);", last)
        self.status, self.flags = (header[1], set(header[2].split())) if header else (None, set())
        self.size = int(size[1]) if (size := re.search(r"rcvd: (\d+)", last)) else 0
        self.answer, self.authority, self.additional = (self._section(last, name) for name in ("ANSWER", "AUTHORITY", "ADDITIONAL"))

    @staticmethod
    def _section(text, name):
        lines = text.partition(f";; {name} SECTION:\n")[2].partition("\n\n")[0].splitlines()
        return [(owner, int(ttl), kind, data) for owner, ttl, _, kind, data in (line.split(None, 4) for line in lines)]

    @property
    def data(self):
        return sorted(record[3] for record in self.answer)

    def __repr__(self):
        return self.text


def dig(port, *arguments, server="127.0.0.1", within=()):
    command = [*within, "dig", "-r", f"@{server}", "-p", str(port), "+tries=2", "+time=5", *arguments]
    return Reply(subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False).stdout)


def query(name, number=1, kind=1):
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    return struct.pack("!6H", number, 0x100, 1, 0, 0, 0) + labels + struct.pack("!B2H", 0, kind, 1)


def framed(message):
    return struct.pack("!H", len(message)) + message


def summary(response):
    """(ID, response code, number of answers)"""
    number, flags, _, answers = struct.unpack_from("!4H", response)
    return number, flags & 15, answers
