# SPDX-License-Identifier: Apache-2.0
"""The layouts of payloads and records, field by field as in the tables of docs/protocol/CORE.md."""

import ipaddress
import time
from typing import NamedTuple, Self

from wire import Code, ProtocolError, Reader, Type, counted, sized, varint, zigzag

PROTOCOL = 1
FEATURES = 1
LANES = range(4)

# Roles
MEMBER = 1
PROBER = 2

# Flags of DELTAS
RESET = 1
END = 2
PULLED = 4

# Value types
STRING = 0
BYTES = 1
BOOL = 12
TOMBSTONE = 63
HAS_TTL = 64

Address = tuple[str, int]
Key = tuple[bytes, bytes]  # the group and the key
Versions = dict[int, int]  # by lane


def scope_of(host: str) -> int:
    address = ipaddress.ip_address(host)
    if address.is_loopback:
        return 1
    return 3 if address.is_global else 2


def encode_addresses(addresses: list[Address]) -> bytes:
    return counted([bytes([scope_of(host)]) + sized(host.encode()) + varint(port) for host, port in addresses])


def read_addresses(reader: Reader) -> list[Address]:
    addresses = []
    for _ in range(reader.varint(8)):
        reader.take(1)  # the scope
        addresses.append((reader.sized().decode(errors="replace"), reader.varint(65535)))
    return addresses


class Hello(NamedTuple):
    """HELLO and WELCOME."""

    role: int
    flags: int
    cluster: bytes
    name: bytes
    generation: int
    instance: int
    map_hash: int
    addresses: list[Address]
    protocols: range = range(PROTOCOL, PROTOCOL + 1)

    def encode(self) -> bytes:
        return b"".join([
            varint(self.protocols[0]),
            varint(self.protocols[-1]),
            varint(FEATURES),
            bytes([self.role, self.flags]),
            sized(self.cluster),
            sized(self.name),
            varint(self.generation),
            self.instance.to_bytes(8),
            self.map_hash.to_bytes(8),
            encode_addresses(self.addresses),
            bytes(3),  # no observed address
        ])

    @classmethod
    def decode(cls, payload: bytes) -> Self:
        reader = Reader(payload)
        protocols = range(reader.varint(), reader.varint() + 1)
        reader.varint()  # the features, of which this member uses none
        return cls(
            role=reader.integer(1),
            flags=reader.integer(1),
            cluster=reader.sized(),
            name=reader.sized(),
            generation=reader.varint(),
            instance=reader.integer(8),
            map_hash=reader.integer(8),
            addresses=read_addresses(reader),
            protocols=protocols,
        )


class Notice(NamedTuple):
    """REJECT, BYE and ERROR."""

    code: int
    generation: int = 0
    text: str = ""

    def encode(self) -> bytes:
        return varint(self.code) + varint(self.generation) + sized(self.text.encode())

    @classmethod
    def decode(cls, payload: bytes) -> Self:
        reader = Reader(payload)
        return cls(reader.varint(), reader.varint(), reader.sized().decode(errors="replace"))


class Definition(NamedTuple):
    """An entry of INDEX."""

    name: bytes
    generation: int
    incarnation: int
    departed: int


def encode_index(definitions: dict[int, Definition]) -> bytes:
    return counted([
        varint(index) + sized(name) + varint(generation) + varint(incarnation) + varint(departed)
        for index, (name, generation, incarnation, departed) in definitions.items()
    ])


def decode_index(payload: bytes) -> list[tuple[int, Definition]]:
    reader = Reader(payload)
    entries = []
    for _ in range(reader.varint()):
        index = reader.varint(16383)
        entries.append((index, Definition(reader.sized(), reader.varint(), reader.varint(), reader.varint())))
    reader.end()
    return entries


def encode_complete_digest(map_hash: int, entries: dict[int, Versions]) -> bytes:
    has_buckets = 2
    payload = map_hash.to_bytes(8) + bytes([has_buckets]) + len(entries).to_bytes(4)
    payload += bytes([0]) + counted([varint(0)])  # 0 bucket bits, and the only bucket
    previous = 0
    for index, versions in entries.items():
        payload += zigzag(index - previous) + bytes([sum(1 << lane for lane in versions)])
        payload += b"".join(varint(versions[lane]) for lane in sorted(versions))
        previous = index
    return payload


def read_digest_entries(reader: Reader, count: int) -> dict[int, Versions]:
    entries = {}
    index = 0
    for _ in range(count):
        index += reader.zigzag()
        stated = reader.integer(1)
        entries[index] = {lane: reader.varint() for lane in LANES if stated & 1 << lane}
    reader.end()
    return entries


def decode_digest(payload: bytes) -> dict[int, Versions]:
    reader = Reader(payload)
    reader.take(8)  # the hash
    content = reader.integer(1)
    count = reader.integer(4)
    bucket_bits = reader.varint(12) if content & 3 else 0
    if content & 1:
        reader.take(8 << bucket_bits)  # the fingerprints
    if content & 2:
        for _ in range(reader.varint()):
            reader.varint()  # a bucket
    return read_digest_entries(reader, count)


def decode_graft(payload: bytes) -> dict[int, Versions]:
    reader = Reader(payload)
    return read_digest_entries(reader, reader.varint())


def decode_prune(payload: bytes) -> list[int]:
    reader = Reader(payload)
    indexes = [reader.varint() for _ in range(reader.varint())]
    reader.end()
    return indexes


class Position(NamedTuple):
    """An entry of PULL, or of I-HAVE, which has no floor."""

    owner: int
    lane: int
    version: int
    floor: int = 0


def encode_positions(frame_type: int, positions: list[Position]) -> bytes:
    return counted([
        varint(owner) + bytes([lane]) + varint(version) + (varint(floor) if frame_type == Type.PULL else b"")
        for owner, lane, version, floor in positions
    ])


def decode_positions(frame_type: int, payload: bytes) -> list[Position]:
    reader = Reader(payload)
    positions = [
        Position(reader.varint(), reader.varint(LANES[-1]), reader.varint(), reader.varint() if frame_type == Type.PULL else 0)
        for _ in range(reader.varint())
    ]
    reader.end()
    return positions


class Entry(NamedTuple):
    key: Key
    version: int
    type: int
    value: bytes
    expires_at: float | None = None

    def is_visible(self) -> bool:
        return self.type != TOMBSTONE and (self.expires_at is None or time.monotonic() < self.expires_at)

    def encode(self, previous_version: int) -> bytes:
        ttl = b""
        if self.expires_at is not None:
            ttl = varint(max(1, round(1000 * (self.expires_at - time.monotonic()))))
        group, key = self.key
        head = varint(self.version - previous_version) + bytes([self.type | HAS_TTL if ttl else self.type])
        return head + sized(group) + sized(key) + ttl + sized(self.value)

    @classmethod
    def read(cls, reader: Reader, previous_version: int) -> Self:
        version = previous_version + reader.varint()
        if version == previous_version:
            raise ProtocolError(Code.MALFORMED, "the versions of entries must grow")
        value_type = reader.integer(1)
        if BOOL < value_type & ~HAS_TTL < TOMBSTONE:
            raise ProtocolError(Code.INVALID_VALUE, "unknown value type")
        key = (reader.sized(), reader.sized())
        expires_at = None
        if value_type & HAS_TTL:
            ttl = reader.varint()
            expires_at = time.monotonic() + (ttl / 1000 if ttl > 1 else 0)
        return cls(key, version, value_type & ~HAS_TTL, reader.sized(), expires_at)


class Deltas(NamedTuple):
    lane: int
    flags: int
    owner: int
    start: int  # `from` on the page
    floor: int
    entries: list[Entry]
    to: int
    sender_version: int

    def encode(self) -> bytes:
        parts = [bytes([self.lane, self.flags]), len(self.entries).to_bytes(4), varint(self.owner), varint(self.start), varint(self.floor)]
        version = self.start
        for entry in self.entries:
            parts.append(entry.encode(version))
            version = entry.version
        parts.append(varint(self.to - version))
        if not self.flags & END:
            parts.append(varint(self.sender_version - self.to))
        return b"".join(parts)

    @classmethod
    def decode(cls, payload: bytes) -> Self:
        reader = Reader(payload)
        lane = reader.varint(LANES[-1])
        flags = reader.varint(RESET | END | PULLED)
        count = reader.integer(4)
        owner = reader.varint()
        start = reader.varint()
        floor = reader.varint()
        entries = []
        version = start
        for _ in range(count):
            entries.append(Entry.read(reader, version))
            version = entries[-1].version
        to = version + reader.varint()
        more = 0 if flags & END else reader.varint()
        reader.end()
        return cls(lane, flags, owner, start, floor, entries, to, to + more)


class NodeRecord(NamedTuple):
    flags: int
    instance: int
    incarnation: int
    addresses: list[Address]

    def encode(self) -> bytes:
        return bytes([self.flags]) + self.instance.to_bytes(8) + varint(self.incarnation) + encode_addresses(self.addresses)

    @classmethod
    def decode(cls, value: bytes) -> Self:
        reader = Reader(value)
        return cls(reader.integer(1), reader.integer(8), reader.varint(), read_addresses(reader))


class Accusation(NamedTuple):
    generation: int
    incarnation: int
    reason: int
    is_verdict: bool

    @classmethod
    def decode(cls, value: bytes) -> Self:
        reader = Reader(value)
        return cls(reader.varint(), reader.varint(), reader.integer(1), bool(reader.integer(1) & 1))


class Setting(NamedTuple):
    """An entry of the cluster configuration. The greatest one wins."""

    stamp: int
    writer: bytes
    text: bytes

    @classmethod
    def decode(cls, value: bytes) -> Self:
        reader = Reader(value)
        if reader.integer(1) != 1:
            raise ProtocolError(Code.MALFORMED, "unknown form of a setting")
        return cls(reader.integer(8), reader.take(reader.integer(1)), reader.rest())
