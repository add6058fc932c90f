# SPDX-License-Identifier: Apache-2.0
"""Thousands of members that one process plays to a few real nodes, written from docs/protocol.

wire.py has the encodings, state.py the map that all played members share, link.py one connection, calls.py the answers to queries,
and players.py what a test uses.

Played members accept dials, answer heartbeats, probes, exchanges, pulls and calls, and relay between the real nodes. They never dial,
detect no failures and take no copies of shared values. They push each change to a real node once, so it gets fewer duplicates than it
would from real members.
"""
