# SPDX-License-Identifier: Apache-2.0
"""Answers a call for all played members of its route, and passes it on to the real ones: docs/protocol/EXTENSIONS.md."""

import asyncio
import dataclasses
import json
import time

from crowd.state import CONFIG, USER, Player
from crowd.wire import Reader, be, sized, varint

CALL, ANSWERS = 1, 2
RECEIPT = 4
SUCCESS, NO_HANDLER = 0, 2
BATCH_ANSWERS = 32


@dataclasses.dataclass
class RouteNode:
    name: str
    target: int
    children: bytes
    encoded: bytes


def read_route_nodes(data):
    reader = Reader(data)
    while (begin := reader.tell()) < len(data):
        name = reader.name()
        _generation = reader.varint()
        yield RouteNode(name, target=reader.varint(), children=reader.sized(), encoded=data[begin : reader.tell()])


class Call:
    def __init__(self, link, identity, message):
        self.link = link
        self.identity = identity
        self.kind = message.be(1)
        _timeout_caller_and_generation = message.varint(), message.name(), message.varint()
        self.topic = message.name()
        _context_and_version = message.sized(), message.varint()
        self.head = message.getvalue()[: message.tell()]
        self.route = message.sized()
        self.payload = message.read()
        # The played members together are one branch, and each real node below them is another.
        self.open_branches = 1

    def send_answers(self, entries, ends_branch):
        self.open_branches -= ends_branch
        self.link.send_message(be(1, ANSWERS) + self.identity + be(1, self.open_branches == 0) + entries)


class Calls:
    def __init__(self, crowd):
        self.crowd = crowd
        self.passed_on = {}
        # The `info` of every played member's report. A test takes it from a real node.
        self.info = {}
        # The payload that all played members together would have received, as targets or as relays.
        self.received_size = 0

    def receive(self, link, message):
        kind = message.be(1)
        identity = message.read(8) + varint(message.varint()) + varint(message.varint())
        if kind == CALL:
            self.crowd.spawn(self.follow_route(Call(link, identity, message)))
        elif kind == ANSWERS:
            is_last = message.be(1)
            self.passed_on[link, identity].send_answers(message.read(), ends_branch=is_last)
        elif call := self.passed_on.get((link, identity)):
            call.link.send_message(message.getvalue())

    async def follow_route(self, call):
        pending = list(read_route_nodes(call.route))
        answers = []
        while pending:
            node = pending.pop()
            member = self.crowd.members[node.name]
            if not isinstance(member, Player):
                self.pass_on(call, member, node)
            elif member.is_running:
                self.received_size += len(call.payload)
                pending += read_route_nodes(node.children)
                if node.target:
                    answers.append(varint(node.target - 1) + self.answer(call, member))
            if len(answers) == BATCH_ANSWERS:
                call.send_answers(b"".join(answers), ends_branch=False)
                answers.clear()
                await asyncio.sleep(0)  # lets the other links answer their heartbeats
        call.send_answers(b"".join(answers), ends_branch=True)

    def pass_on(self, call, member, node):
        link = self.crowd.link_to(member)
        call.open_branches += 1
        self.passed_on[link, call.identity] = call
        link.send_message(call.head + sized(node.encoded) + call.payload)

    def answer(self, call, player):
        if call.kind == RECEIPT:
            return be(1, SUCCESS) + sized(b"")
        if call.topic != "gofer.inspect":
            return be(1, NO_HANDLER) + sized(b"")
        peers = self.crowd.rings.neighbours(player.name)
        report = {
            "node": player.name,
            "info": self.info | {"node": player.name},
            "clock_ms": time.time_ns() // 1_000_000,
            "links": [{"peer": peer, "kind": "direct", "round_trip_us": 300, "phi": 0.1} for peer in peers],
        }
        if call.payload.startswith(b'{"expected"'):
            dials = [{"peer": peer, "outcome": "answered"} for peer in peers]
            report["check"] = {"behind": [], "disputed": {}, "unexpected": [], "revoked": [], "dials": dials}
        version = {"generation": player.generation, "user": player.versions[USER], "config": player.versions[CONFIG]}
        return be(1, SUCCESS) + sized(json.dumps({"report": report, "version": version}, separators=(",", ":")))
