# SPDX-License-Identifier: Apache-2.0
"""The map, and what a member derives from it: statuses, neighbours and settings. This file does no I/O."""

import re
import time
from collections.abc import Callable, Iterator
from typing import TypeVar

from messages import END, LANES, RESET, Accusation, Definition, Deltas, Entry, Key, NodeRecord, Setting, Versions
from wire import MASK, ProtocolError, combine, fnv, ring_position

MEMBERSHIP_LANE = 0
CONFIG_LANE = 1
USER_LANE = 3
RECORD_KEY = (b"node", b"self")
HAS_LEFT = 2
KEEPS_NO_CONFIG = 8
MESH_SIZE_MAX = 16
CHUNK_SIZE = 64 * 1024
SECONDS_PER_UNIT = {b"us": 1e-6, b"ms": 1e-3, b"s": 1, b"m": 60, b"h": 3600, b"d": 86400}

T = TypeVar("T")


class Lane:
    def __init__(self) -> None:
        self.version = 0
        self.floor = 0
        self.entries: dict[Key, Entry] = {}

    def write(self, key: Key, value_type: int, value: bytes) -> None:
        self.version += 1
        self.entries[key] = Entry(key, self.version, value_type, value)

    def apply(self, deltas: Deltas) -> None:
        """Rule 10: tombstones, expired entries and unknown groups are kept like all others."""
        for entry in deltas.entries:
            if entry.version > self.version:
                self.entries[entry.key] = entry
        self.version = max(self.version, deltas.to)
        self.floor = max(self.floor, deltas.floor)

    def read(self, key: Key, decode: Callable[[bytes], T]) -> T | None:
        """An invalid value counts as absent. It is its owner's mistake, and no reason to close the link that relayed it."""
        entry = self.entries.get(key)
        try:
            return decode(entry.value) if entry and entry.is_visible() else None
        except ProtocolError:
            return None

    def deltas_after(self, lane: int, version: int, floor: int, flags: int) -> Iterator[Deltas]:
        """Rule 8: the frames for a peer that has this version and floor. They name the owner as index 0."""
        start = min(version, self.version)
        if max(version, floor) < self.floor:
            start = 0
            flags |= RESET
        chunk: list[Entry] = []
        size = 0
        for entry in sorted((entry for entry in self.entries.values() if entry.version > start), key=lambda entry: entry.version):
            if size >= CHUNK_SIZE:
                yield Deltas(lane, flags, 0, start, self.floor, chunk, chunk[-1].version, self.version)
                start = chunk[-1].version
                chunk = []
                size = 0
            chunk.append(entry)
            size += len(entry.encode(start))
        yield Deltas(lane, flags | END, 0, start, self.floor, chunk, self.version, self.version)


class Participant:
    def __init__(self, name: bytes, generation: int) -> None:
        self.name = name
        self.generation = generation
        self.lanes = [Lane() for _ in LANES]
        self.instance: int | None = None  # from a handshake
        self.status: str | None = None  # None until the node record has arrived
        self.departed_at: float | None = None
        self.condemned_by: list[Participant] = []

    def record(self) -> NodeRecord | None:
        return self.lanes[MEMBERSHIP_LANE].read(RECORD_KEY, NodeRecord.decode)

    def incarnation(self) -> int:
        record = self.record()
        return record.incarnation if record else 0

    def known_instance(self) -> int | None:
        record = self.record()
        return record.instance if record else self.instance

    def versions(self) -> Versions:
        return {number: lane.version for number, lane in enumerate(self.lanes) if lane.version}

    def hash(self) -> int:
        identity = combine(fnv(self.name), self.generation)
        terms = [combine(combine(identity, lane), version) for lane, version in self.versions().items()]
        return (identity + sum(terms)) & MASK if terms else 0

    def definition(self) -> Definition:
        departed = 0 if self.departed_at is None else 1 + int(1000 * (time.monotonic() - self.departed_at))
        return Definition(self.name, self.generation, self.incarnation(), departed)

    def accusation_of(self, accused: "Participant") -> Accusation | None:
        """This participant's accusation, if it stands."""
        found = self.lanes[MEMBERSHIP_LANE].read((b"accuse", accused.name), Accusation.decode)
        if found and found.reason and found.generation == accused.generation and found.incarnation >= accused.incarnation():
            return found
        return None


class Map:
    def __init__(self, me: Participant) -> None:
        self.me = me
        self.participants = {me.name: me}
        self.reaped: dict[bytes, tuple[Definition, float]] = {}  # with the time until which each is remembered

    def others(self) -> list[Participant]:
        return [participant for participant in self.participants.values() if participant is not self.me]

    def hash(self) -> int:
        return sum(participant.hash() for participant in self.participants.values()) & MASK or 1

    def find(self, name: bytes, generation: int) -> Participant | None:
        participant = self.participants.get(name)
        return participant if participant and participant.generation == generation else None

    def known_generation(self, name: bytes) -> int:
        if name in self.participants:
            return self.participants[name].generation
        return self.reaped[name][0].generation if name in self.reaped else 0

    def add(self, name: bytes, generation: int) -> Participant:
        """Rule 11: a greater generation replaces the known one. Returns the current participant of that name."""
        known = self.participants.get(name)
        if known is None or (known is not self.me and generation > known.generation):
            self.participants[name] = Participant(name, generation)
            self.reaped.pop(name, None)
        return self.participants[name]

    def duration(self, name: bytes, default: float) -> float:
        """A cluster setting, in seconds."""
        settings = self.settings(name)
        if self.settings(b"Established"):
            settings = [setting for setting in settings if setting.stamp > 0]
        match = re.fullmatch(rb"(\d+)(us|ms|s|m|h|d)", max(settings).text) if settings else None
        return int(match[1]) * SECONDS_PER_UNIT[match[2]] if match else default

    def settings(self, name: bytes) -> list[Setting]:
        found = (participant.lanes[CONFIG_LANE].read((b"config", name), Setting.decode) for participant in self.others())
        return [setting for setting in found if setting]

    def heartbeat_interval(self) -> float:
        return self.duration(b"Cluster.HeartbeatInterval", 2)

    def retention(self) -> float:
        return self.duration(b"Cluster.DeadMemberRetention", 24 * 3600)

    def neighbours(self) -> list[Participant]:
        """Rule 13."""
        live = [participant for participant in self.others() if participant.status in ("alive", "suspect")]
        if len(live) + 1 <= MESH_SIZE_MAX:
            return live
        names = set()
        for ring in range(4):
            order = [name for _, name in sorted((ring_position(member.name, ring), member.name) for member in [self.me, *live])]
            place = order.index(self.me.name)
            names |= {order[place - 1], order[(place + 1) % len(order)]}
        return [participant for participant in live if participant.name in names]

    def accusations_of(self, accused: Participant) -> dict[Participant, Accusation]:
        # A death outlasts its accusers, so those accusers are asked even if they have left the map.
        accusers = {*self.participants.values(), *accused.condemned_by} - {accused}
        return {accuser: accusation for accuser in accusers if (accusation := accuser.accusation_of(accused))}

    def update_status(self, participant: Participant, is_linked: bool) -> None:
        """Rule 12: the diagram of a member's status."""
        record = participant.record()
        if record is None:
            return
        accusations = self.accusations_of(participant)
        participant.condemned_by = [accuser for accuser, accusation in accusations.items() if accusation.is_verdict and not is_linked]
        if record.flags & HAS_LEFT:
            status = "left"
        elif participant.condemned_by:
            status = "dead"
        else:
            status = "suspect" if accusations else "alive"
        if status in ("alive", "suspect"):
            participant.departed_at = None
        elif participant.departed_at is None:
            participant.departed_at = time.monotonic()
        participant.status = status

    def define(self, entry: Definition, is_linked: bool) -> Definition | None:
        """Handles an entry of INDEX. Returns the entry with which to answer, if the peer names a reaped participant."""
        retention = self.retention()
        age = (entry.departed - 1) / 1000
        is_reaped_there = age >= retention
        if entry.name in self.reaped:
            reaped, _ = self.reaped[entry.name]
            if (entry.generation, entry.incarnation) <= (reaped.generation, reaped.incarnation):
                incarnation = reaped.incarnation if entry.generation == reaped.generation else entry.incarnation
                return None if is_reaped_there else entry._replace(incarnation=incarnation, departed=1 + int(1000 * retention))
        participant = self.find(entry.name, entry.generation) if is_reaped_there else self.add(entry.name, entry.generation)
        if participant is None or participant is self.me or participant.generation != entry.generation:
            return None
        if entry.departed == 0 or entry.incarnation < participant.incarnation() or is_linked:
            return None
        if is_reaped_there:
            self.reap(participant)
        elif participant.status in (None, "dead", "left"):
            departed_at = time.monotonic() - age
            participant.departed_at = min(departed_at, participant.departed_at or departed_at)
        return None

    def reap(self, participant: Participant) -> None:
        del self.participants[participant.name]
        self.reaped[participant.name] = (participant.definition(), time.monotonic() + 2 * self.retention() + 60)

    def reap_departed(self) -> None:
        now = time.monotonic()
        retention = self.retention()
        for participant in self.others():
            if participant.departed_at is not None and now - participant.departed_at >= retention:
                self.reap(participant)
        self.reaped = {name: (entry, until) for name, (entry, until) in self.reaped.items() if now < until}
