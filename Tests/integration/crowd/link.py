# SPDX-License-Identifier: Apache-2.0
"""One connection from a real node to a played member: docs/protocol/CORE.md."""

import asyncio
import itertools

from crowd.state import BYTES, LANES, MEMBERSHIP, RETRACTED, Player
from crowd.wire import WORD, Frame, Reader, be, counted, encode_frame, read_frame, sized, varint, zigzag

# Eager push, calls, skipped heartbeats and quiet links.
FEATURES = 0b111_0001
# Has a detector, is established, and is in a cluster.
WELCOME_FLAGS = 0b111
ROLE_MEMBER = 1
HAS_FINGERPRINTS, HAS_BUCKETS = 1, 2
IS_END, IS_PULLED = 2, 4
HAS_TTL = 0x40
ANSWERED, REFUSED = 0, 1
CHUNK_ENTRIES = 400
FRAGMENT_SIZE = 60_000


async def in_turns(items):
    """Iterates, and lets all links answer their heartbeats and dials meanwhile."""
    for count, item in enumerate(items, 1):
        yield item
        if count % 200 == 0:
            await asyncio.sleep(0)


class Link:
    def __init__(self, crowd, player, writer):
        self.crowd = crowd
        self.player = player
        self.writer = writer
        self.node = None
        self.defined = set()
        self.by_index = {}
        self.fragments = []
        self.pongs = asyncio.Queue()
        self.output = []

    async def serve(self, stream):
        async for _ in in_turns(itertools.count()):
            kind, payload, request_id = await read_frame(stream)
            if kind == Frame.BYE or not self.player.is_running:
                return
            self.receive(kind, payload, request_id)

    def receive(self, kind, payload, request_id):
        match kind:
            case Frame.HELLO:
                self.welcome(payload)
            case Frame.PING:
                self.send(Frame.PONG, b"", request_id)
            case Frame.PONG:
                self.pongs.put_nowait(request_id)
            case Frame.HEARTBEAT:
                # The rest of the payload offers to skip heartbeats.
                is_equal = payload.be(8) == self.crowd.map_hash
                self.send(Frame.HEARTBEAT_ACK, payload.read() if is_equal else be(8, self.crowd.map_hash), request_id)
            case Frame.PROBE:
                outcome = ANSWERED if self.crowd.members[payload.name()].is_running else REFUSED
                self.send(Frame.PROBE_RESULT, be(1, outcome) + varint(0), request_id)
            case Frame.MESSAGE:
                self.receive_fragment(payload)
            case Frame.ERROR:
                raise AssertionError(f"{self.node.name} sent ERROR: {payload.read()!r}")
            case _:
                self.crowd.gossip.put_nowait((self, kind, payload, request_id))

    async def receive_gossip(self, kind, payload, request_id):
        match kind:
            case Frame.INDEX:
                await self.receive_index(payload)
            case Frame.SYN if not self.writer.is_closing():
                await self.answer_syn(payload, request_id)
            case Frame.ACK:
                await self.receive_digest(payload)
            case Frame.DELTAS:
                self.receive_deltas(payload)
            case Frame.PULL:
                await self.answer_pull(payload)
            case Frame.I_HAVE:
                async for _ in in_turns(range(payload.varint())):
                    self.pull_if_behind(*self.read_lane_version(payload))
            case Frame.GRAFT:
                await self.answer_graft(payload)

    def send(self, kind, payload, request_id=0):
        if not self.output:
            asyncio.get_running_loop().call_soon(self.flush)
        self.output.append(encode_frame(kind, payload, request_id))

    def flush(self):
        if not self.writer.is_closing():
            self.writer.write(b"".join(self.output))
        self.output.clear()

    def welcome(self, hello):
        _protocols_and_features = [hello.varint() for _ in range(3)]
        role, _flags = hello.read(2)
        cluster = hello.name()
        self.node = self.crowd.participant(hello.name(), hello.varint())
        player = self.player
        head = varint(1) + varint(1) + varint(FEATURES) + bytes([ROLE_MEMBER, WELCOME_FLAGS]) + sized(cluster)
        identity = sized(player.name) + varint(player.generation) + player.instance
        no_observed_address = bytes(3)
        self.send(Frame.WELCOME, head + identity + be(8, self.crowd.map_hash) + player.addresses + no_observed_address)
        if role == ROLE_MEMBER:
            self.crowd.links.append(self)

    # Indexes

    async def receive_index(self, payload):
        async for _ in in_turns(range(payload.varint())):
            index = payload.varint()
            self.by_index[index] = self.crowd.participant(payload.name(), payload.varint())
            _incarnation_and_departure = payload.varint(), payload.varint()

    def define(self, members):
        if new := [member for member in members if member not in self.defined]:
            self.defined.update(new)
            self.send(Frame.INDEX, counted([member.index_entry for member in new]))

    # Exchanges

    def read_digest_entries(self, payload, count):
        index = 0
        for _ in range(count):
            index += payload.zigzag()
            lanes = payload.be(1)
            yield from [(self.by_index[index], lane, payload.varint()) for lane in LANES if lanes >> lane & 1]

    async def receive_digest(self, payload):
        """Pulls what the crowd lacks. Returns the bucket bits and the buckets to answer in full, and the members that were named."""
        _map_hash = payload.be(8)
        content = payload.be(1)
        count = payload.be(4)
        bits = payload.be(1) if content & (HAS_FINGERPRINTS | HAS_BUCKETS) else 0
        buckets = set()
        if content & HAS_FINGERPRINTS:
            differences = [payload.be(8) for _ in range(2**bits)]
            for member in self.crowd.members.values():
                differences[member.bucket(bits)] -= member.published_hash
            buckets.update(bucket for bucket, difference in enumerate(differences) if difference % WORD)
        if content & HAS_BUCKETS:
            steps = [payload.varint() + 1 for _ in range(payload.varint())]
            buckets.update(total - 1 for total in itertools.accumulate(steps))
        named = set()
        async for member, lane, version in in_turns(self.read_digest_entries(payload, count)):
            named.add(member)
            self.pull_if_behind(member, lane, version)
        return bits, buckets, named

    async def answer_syn(self, payload, request_id):
        bits, buckets, named = await self.receive_digest(payload)
        members = [member for member in self.crowd.members.values() if member in named or member.bucket(bits) in buckets]
        parts = [be(8, self.crowd.map_hash), be(1, HAS_BUCKETS if buckets else 0), be(4, len(members))]
        if buckets:
            parts += [be(1, bits), counted([varint(bucket - before - 1) for before, bucket in itertools.pairwise([-1, *sorted(buckets)])])]
        previous_index = 0
        for member in members:
            parts += [zigzag(member.index - previous_index), member.published_digest]
            previous_index = member.index
        self.define(members)
        self.send(Frame.SYN_ACK, b"".join(parts), request_id)
        self.crowd.receivers.add(self.node)

    # Lanes

    def read_lane_version(self, payload):
        return self.by_index[payload.varint()], payload.be(1), payload.varint()

    def pull_if_behind(self, member, lane, version):
        if version > member.versions[lane]:
            self.define([member])
            floor = varint(0)
            self.send(Frame.PULL, counted([varint(member.index) + be(1, lane) + varint(member.versions[lane]) + floor]))

    async def answer_graft(self, payload):
        async for member, lane, known in in_turns(self.read_digest_entries(payload, payload.varint())):
            if known < member.versions[lane]:
                self.send_deltas(member, lane, known)

    async def answer_pull(self, payload):
        wanted = []
        async for _ in in_turns(range(payload.varint())):
            wanted.append(self.read_lane_version(payload))
            _floor = payload.varint()
        # A real member also sends the membership lanes first.
        async for member, lane, known in in_turns(sorted(wanted, key=lambda pull: pull[1])):
            self.send_deltas(member, lane, min(known, member.versions[lane]), IS_PULLED)

    def send_deltas(self, member, lane, known, flags=0):
        self.define([member])
        entries = member.entries_after(lane, known)
        floor = varint(0)
        for first in range(0, max(len(entries), 1), CHUNK_ENTRIES):
            chunk = entries[first : first + CHUNK_ENTRIES]
            is_end = first + CHUNK_ENTRIES >= len(entries)
            parts = [bytes([lane, flags | IS_END if is_end else flags]), be(4, len(chunk)), varint(member.index), varint(known), floor]
            for version, entry in chunk:
                parts += [varint(version - known), entry]
                known = version
            remainder = varint(member.versions[lane] - known)
            parts += [remainder] if is_end else [varint(0), remainder]
            self.send(Frame.DELTAS, b"".join(parts))

    def receive_deltas(self, payload):
        lane, _flags = payload.read(2)
        count = payload.be(4)
        member = self.by_index[payload.varint()]
        version = payload.varint()
        _floor = payload.varint()
        if isinstance(member, Player) or version > member.versions[lane]:
            self.pull_if_behind(member, lane, version)
            return
        with self.crowd.changing(member):
            for _ in range(count):
                version += payload.varint()
                self.receive_entry(payload, member, lane, version)
            member.versions[lane] = max(member.versions[lane], version + payload.varint())

    def receive_entry(self, payload, member, lane, version):
        kind = payload.be(1)
        group = payload.name()
        key = payload.name()
        ttl = varint(payload.varint()) if kind & HAS_TTL else b""
        value = payload.sized()
        if version <= member.versions[lane]:
            return
        member.entries[lane][group, key] = (version, be(1, kind) + sized(group) + sized(key) + ttl + sized(value))
        if (lane, group, kind & ~HAS_TTL) == (MEMBERSHIP, "accuse", BYTES):
            accusation = Reader(value)
            _generation_and_incarnation = accusation.varint(), accusation.varint()
            reason = accusation.be(1)
            if reason != RETRACTED and self.crowd.members[key].is_running:
                self.crowd.faults.append(f"{member.name} accused the running member {key} for reason {reason}")

    # Calls

    def receive_fragment(self, payload):
        continues = payload.be(1)
        self.fragments.append(payload.read())
        if not continues:
            self.crowd.calls.receive(self, Reader(b"".join(self.fragments)))
            self.fragments.clear()

    def send_message(self, message):
        for first in range(0, len(message), FRAGMENT_SIZE):
            end = first + FRAGMENT_SIZE
            self.send(Frame.MESSAGE, be(1, end < len(message)) + message[first:end])
