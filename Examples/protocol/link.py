# SPDX-License-Identifier: Apache-2.0
"""An open link: heartbeats, and the section "Replication" of docs/protocol/CORE.md."""

import asyncio
import itertools
import logging
import time

import messages
from messages import END, PULLED, RESET, Definition, Deltas, Hello, Notice, Position, Versions
from state import Lane, Map, Participant
from wire import OPTIONAL, Code, Frame, ProtocolError, Type

PULL_TIMEOUT = 3

LaneId = tuple[Participant, int]


class Link:
    def __init__(self, cluster: Map, links: list["Link"], writer: asyncio.StreamWriter, hello: Hello, is_dialled: bool) -> None:
        self.map = cluster
        self.links = links  # all open links, including this one
        self.writer = writer
        self.peer = cluster.add(hello.name, hello.generation)
        self.peer.instance = hello.instance
        self.instance = hello.instance
        self.is_dialled = is_dialled
        self.requests = itertools.count(1)
        self.indexes: dict[int, Definition] = {}  # the peer's numbers
        self.pushed_names = {cluster.me.name}  # the changes of all others are only announced
        self.pulls: dict[LaneId, float] = {}  # with the time at which each is given up
        self.staged: dict[LaneId, Lane] = {}
        self.heard_at = time.monotonic()
        self.heartbeat_at = time.monotonic()
        self.sent_hash = b""  # in the latest HEARTBEAT
        self.mismatches = 0
        self.deltas_sent = 0
        self.pong = asyncio.Event()

    def send(self, frame_type: Type, payload: bytes = b"", request: int = 0) -> None:
        if not self.writer.is_closing():
            self.writer.write(Frame(frame_type, payload, request).encode())

    def close(self) -> None:
        self.send(Type.BYE, Notice(Code.NORMAL).encode())
        self.writer.close()

    def define(self, participants: list[Participant]) -> None:
        """Rule 3: numbers these participants from 0. Doing so before every frame costs some bytes, and needs no state."""
        self.send(Type.INDEX, messages.encode_index({index: each.definition() for index, each in enumerate(participants)}))

    def resolve(self, index: int) -> Participant | None:
        entry = self.indexes.get(index)
        return self.map.find(entry.name, entry.generation) if entry else None

    def send_heartbeat(self) -> None:
        """Rule 4."""
        self.heartbeat_at = time.monotonic()
        self.sent_hash = self.map.hash().to_bytes(8)
        self.send(Type.HEARTBEAT, self.sent_hash, next(self.requests))

    def start_exchange(self) -> None:
        """Rule 5."""
        self.mismatches = 0
        self.send_digest(Type.SYN, next(self.requests))

    def send_digest(self, frame_type: Type, request: int) -> None:
        participants = [participant for participant in self.map.participants.values() if participant.versions()]
        self.define(participants)
        entries = {index: participant.versions() for index, participant in enumerate(participants)}
        self.send(frame_type, messages.encode_complete_digest(self.map.hash(), entries), request)

    def send_lane(self, owner: Participant, lane: int, version: int, floor: int = 0, flags: int = 0) -> None:
        self.define([owner])
        for deltas in owner.lanes[lane].deltas_after(lane, version, floor, flags):
            self.send(Type.DELTAS, deltas.encode())
            self.deltas_sent += 1

    def announce(self, owner: Participant, lane: int) -> None:
        self.define([owner])
        self.send(Type.I_HAVE, messages.encode_positions(Type.I_HAVE, [Position(0, lane, owner.lanes[lane].version)]))

    def spread(self, owner: Participant, lane: int, previous_version: int) -> None:
        """Rule 10."""
        if owner.name in self.pushed_names and previous_version >= owner.lanes[lane].floor:
            self.send_lane(owner, lane, previous_version)
        else:
            self.announce(owner, lane)

    def pull_if_behind(self, owner: Participant | None, versions: Versions) -> None:
        """Rule 7."""
        if owner is None or owner is self.map.me:
            return
        now = time.monotonic()
        for lane, version in versions.items():
            copy = owner.lanes[lane]
            is_pulled = any(now < link.pulls.get((owner, lane), 0) for link in self.links)
            if version > copy.version and not is_pulled:
                self.pulls[owner, lane] = now + PULL_TIMEOUT
                self.define([owner])
                self.send(Type.PULL, messages.encode_positions(Type.PULL, [Position(0, lane, copy.version, copy.floor)]))

    def receive(self, frame: Frame) -> None:
        match frame.type:
            case Type.PING:
                self.send(Type.PONG, request=frame.request)
            case Type.PONG:
                self.pong.set()
            case Type.HEARTBEAT:
                self.send(Type.HEARTBEAT_ACK, self.map.hash().to_bytes(8), frame.request)
            case Type.HEARTBEAT_ACK:
                self.on_heartbeat_ack(frame.payload)
            case Type.INDEX:
                self.on_index(frame.payload)
            case Type.SYN | Type.SYN_ACK | Type.ACK:
                self.on_digest(frame)
            case Type.PULL:
                self.on_pull(frame.payload)
            case Type.DELTAS:
                self.on_deltas(Deltas.decode(frame.payload))
            case Type.I_HAVE:
                for position in messages.decode_positions(Type.I_HAVE, frame.payload):
                    self.pull_if_behind(self.resolve(position.owner), {position.lane: position.version})
            case Type.GRAFT:
                self.on_graft(frame.payload)
            case Type.PRUNE:
                owners = [self.resolve(index) for index in messages.decode_prune(frame.payload)]
                self.pushed_names -= {owner.name for owner in owners if owner}
            case Type.PULL_CANCEL | Type.PROBE_RESULT:
                pass  # Each pull is answered at once, and this member sends no PROBE.
            case Type.HELLO | Type.WELCOME | Type.REJECT:
                raise ProtocolError(Code.UNEXPECTED, "the handshake has ended")
            case _ if not frame.flags & OPTIONAL:
                raise ProtocolError(Code.UNKNOWN_TYPE, f"unknown frame type {frame.type}")

    def on_heartbeat_ack(self, payload: bytes) -> None:
        is_equal = (payload or self.sent_hash) == self.map.hash().to_bytes(8)
        self.mismatches = 0 if is_equal else self.mismatches + 1
        if self.mismatches == 2:
            self.start_exchange()

    def on_index(self, payload: bytes) -> None:
        linked = {link.peer.name for link in self.links}
        for index, entry in messages.decode_index(payload):
            self.indexes[index] = entry
            if answer := self.map.define(entry, entry.name in linked):
                self.send(Type.INDEX, messages.encode_index({0: answer}))

    def on_digest(self, frame: Frame) -> None:
        """Rule 6."""
        entries = messages.decode_digest(frame.payload)
        if frame.type == Type.SYN:
            self.send_digest(Type.SYN_ACK, frame.request)
        elif frame.type == Type.SYN_ACK:
            self.send_digest(Type.ACK, frame.request)
        for index, versions in entries.items():
            self.pull_if_behind(self.resolve(index), versions)

    def on_pull(self, payload: bytes) -> None:
        """Rule 8."""
        for position in messages.decode_positions(Type.PULL, payload):
            if owner := self.resolve(position.owner):
                self.send_lane(owner, position.lane, position.version, position.floor, PULLED)

    def on_graft(self, payload: bytes) -> None:
        """Rule 8."""
        for index, versions in messages.decode_graft(payload).items():
            if owner := self.resolve(index):
                self.pushed_names.add(owner.name)
                for lane, version in versions.items():
                    if version < owner.lanes[lane].version:
                        self.send_lane(owner, lane, version)

    def on_deltas(self, deltas: Deltas) -> None:
        owner = self.resolve(deltas.owner)
        if owner is None or owner is self.map.me:
            return
        previous_version = owner.lanes[deltas.lane].version
        self.apply(owner, deltas)
        if deltas.flags & (PULLED | RESET):
            self.pulls[owner, deltas.lane] = time.monotonic() + PULL_TIMEOUT
            if deltas.flags & END:
                del self.pulls[owner, deltas.lane]
        if owner.lanes[deltas.lane].version > previous_version:
            for link in self.links:
                if link is not self:
                    link.spread(owner, deltas.lane, previous_version)

    def apply(self, owner: Participant, deltas: Deltas) -> None:
        """Rule 9: the table "On DELTAS"."""
        copy = owner.lanes[deltas.lane]
        lane_id = (owner, deltas.lane)
        is_reset = bool(deltas.flags & RESET)
        starts_reset = is_reset and deltas.start == 0 and deltas.sender_version > copy.version
        if starts_reset:
            self.staged[lane_id] = Lane()
        staged = self.staged.get(lane_id) if is_reset else None
        if staged and (starts_reset or (deltas.start <= staged.version and deltas.floor <= max(staged.version, staged.floor))):
            staged.apply(deltas)
            if deltas.flags & END:
                del self.staged[lane_id]
                if staged.version > copy.version:
                    owner.lanes[deltas.lane] = staged
                    logging.info("reset lane %d of %s", deltas.lane, owner.name.decode())
        elif deltas.to <= copy.version:
            pass  # a duplicate
        elif not is_reset and deltas.start <= copy.version and deltas.floor <= copy.version:
            copy.apply(deltas)
        else:
            logging.info("gap in lane %d of %s", deltas.lane, owner.name.decode())
            self.pull_if_behind(owner, {deltas.lane: deltas.to})

    async def flush(self) -> None:
        """Rule 14: returns when the peer has all of this member's lanes."""
        for lane in self.map.me.versions():
            self.announce(self.map.me, lane)
        while not self.writer.is_closing():
            sent_before = self.deltas_sent
            self.pong.clear()
            self.send(Type.PING, request=next(self.requests))
            await self.pong.wait()
            if self.deltas_sent == sent_before:
                return
