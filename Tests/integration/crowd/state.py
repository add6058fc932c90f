# SPDX-License-Identifier: Apache-2.0
"""Participants, the values that played members publish (docs/protocol/CORE.md), and the rings."""

import bisect
import ipaddress
import time

from crowd.wire import GOLDEN, WORD, be, combine, counted, fnv, ring_positions, sized, varint

MEMBERSHIP, CONFIG, SYSTEM, USER = LANES = range(4)
STRING, BYTES = 0, 1
HEALTHY, FAILING = 0, 3
RETRACTED, CRASHED = 0, 2
PRIVATE_SCOPE = 2
# Has a detector, takes calls, keeps the configuration and shared values, and follows zones.
RECORD_FLAGS = 0b111_1101
HAS_LEFT = 0b10
NETWORK = ipaddress.ip_network("10.78.0.0/16")


class Participant:
    """A real or played member. Its index is the same on all links."""

    def __init__(self, index, name, generation):
        self.index = index
        self.name = name
        self.generation = generation
        self.is_running = True
        self.versions = [0 for _ in LANES]
        # For each lane, (group, key) -> (version, the encoded entry without its step).
        self.entries = [{} for _ in LANES]
        # What the map's hash and its digest contain for this participant.
        self.published_hash = 0
        self.published_digest = self.digest()
        self.name_hash = fnv(name)
        incarnation = departed = varint(0)
        self.index_entry = varint(index) + sized(name) + varint(generation) + incarnation + departed

    def digest(self):
        all_lanes = be(1, 0b1111)
        return all_lanes + b"".join(map(varint, self.versions))

    def hash(self):
        identity = combine(self.name_hash, self.generation)
        lanes = [combine(combine(identity, lane), version) for lane, version in enumerate(self.versions) if version]
        return (identity + sum(lanes)) % WORD if lanes else 0

    def bucket(self, bits):
        return self.name_hash * GOLDEN % WORD >> 64 - bits

    def entries_after(self, lane, known):
        return sorted(entry for entry in self.entries[lane].values() if entry[0] > known)


class Player(Participant):
    def __init__(self, index, port):
        super().__init__(index, f"played-{index:05}", time.time_ns() // 1_000_000)
        self.host = str(NETWORK[index + 1])
        self.addresses = counted([be(1, PRIVATE_SCOPE) + sized(self.host) + varint(port)])
        self.instance = be(8, index + 1)

    def write(self, lane, group, key, value):
        self.versions[lane] += 1
        kind = STRING if isinstance(value, str) else BYTES
        self.entries[lane][group, key] = (self.versions[lane], be(1, kind) + sized(group) + sized(key) + sized(value))

    def write_record(self, flags=RECORD_FLAGS):
        incarnation = varint(0)
        self.write(MEMBERSHIP, "node", "self", be(1, flags) + self.instance + incarnation + self.addresses)

    def write_facts(self, release):
        facts = {"host": self.name, "version": release, "platform": "Linux", "machine": "x86_64", "release": "6.1", "cpu_model": "played"}
        for key, value in facts.items():
            self.write(SYSTEM, "system", key, value)

    def write_instance(self, service, health):
        """An instance on port 8000 of its node's address, with one tag and one check."""
        flags = be(1, 0)
        weights = be(2, 1) * 2
        address = output = sized("")
        counts = bytes([1, 0, 1])
        ttl = grace = be(4, 0)
        check = be(1, health) + ttl + grace + sized("ready") + sized("Readiness") + sized("http") + output
        head = be(1, health) + flags + be(2, 8000) + weights + sized(service) + address + output
        self.write(SYSTEM, "gofer/instance", service, head + counts + sized("stable") + check)

    def write_accusation(self, accused):
        incarnation = varint(0)
        flags = be(1, 0)
        self.write(MEMBERSHIP, "accuse", accused.name, varint(accused.generation) + incarnation + be(1, CRASHED) + flags)

    def shared_write(self, number, text):
        """The bytes of this member's write with that number, which its holders publish."""
        form = be(1, 1)
        stamp = be(8, time.time_ns() // 1000)
        process = be(8, 1 << 63 | self.index + 1)
        lag = varint(0)
        return form + stamp + sized(self.name) + be(1, STRING) + process + varint(number) + lag + text.encode()


class Rings:
    def __init__(self):
        self.rings = [[] for _ in range(4)]

    def places(self, name):
        for ring, position in zip(self.rings, ring_positions(name), strict=True):
            yield ring, (position, name)

    def add(self, name):
        for ring, place in self.places(name):
            bisect.insort(ring, place)

    def remove(self, name):
        for ring, place in self.places(name):
            ring.remove(place)

    def neighbours(self, name):
        """The predecessor on the first ring comes first. The name itself need not be on the rings."""
        places = []
        for ring, place in self.places(name):
            places += [ring[bisect.bisect_left(ring, place) - 1], ring[bisect.bisect_right(ring, place) % len(ring)]]
        return list(dict.fromkeys(neighbour for _, neighbour in places))
