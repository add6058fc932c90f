# SPDX-License-Identifier: Apache-2.0
"""What a node reports about itself."""

import datetime
import enum
from dataclasses import dataclass

METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
"""The Content-Type of an HTTP response with the text of metrics()."""


class Severity(enum.StrEnum):
    WARNING = "warning"
    ERROR = "error"  # Data or the node's membership is at risk.


@dataclass(frozen=True)
class Problem:
    """A lasting condition that an operator should fix. docs/reference/PROBLEM-CODES.md has a row for each `code`."""

    code: str
    severity: Severity
    summary: str
    advice: str
    since: datetime.datetime


@dataclass(frozen=True, kw_only=True)
class Statistics:
    """The figures of the C library's gb_engine_stats, under the same names. They are at most half a second old."""

    # Counters since the start
    rounds: int
    exchanges_begun: int
    exchanges_answered: int
    frames_received: int
    frames_sent: int
    bytes_received: int
    bytes_sent: int
    deltas_received: int
    deltas_applied: int
    deltas_sent: int
    deltas_duplicate: int
    gaps: int
    prunes_sent: int
    grafts_sent: int
    resets_received: int
    bulk_bytes_received: int
    dials: int
    dials_failed: int
    probes: int
    protocol_errors: int
    rejects_sent: int
    pacing_waits: int
    # Current figures
    links_open: int
    links_all: int
    clients: int
    members_alive: int
    members_suspect: int
    members_dead: int
    members_left: int
    queued_bytes: int
    map_hash: int
    map_bytes: int
    map_keys: int
    pending_count: int
    # Flow control; the rates are in changes per second
    admitted_rate: float
    offered_rate: float
    is_pacing: bool
