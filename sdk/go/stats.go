// SPDX-License-Identifier: Apache-2.0

package goferbroke

// #include "bridge.h"
import "C"

// Stats holds a node's counters since its start, and its current sizes. Later releases may add fields.
type Stats struct {
	Rounds                            uint64 // of gossip
	ExchangesBegun, ExchangesAnswered uint64
	FramesReceived, FramesSent        uint64
	BytesReceived, BytesSent          uint64
	DeltasReceived, DeltasSent        uint64
	DeltasApplied, DeltasDuplicate    uint64 // of those received
	Dials, DialsFailed                uint64
	Probes                            uint64
	ProtocolErrors                    uint64

	MembersAlive, MembersSuspect, MembersDead, MembersLeft int

	Links       int    // open connections to other members
	QueuedBytes uint64 // wait to be sent, on all links
	Keys, Bytes uint64 // the size of this node's copy of all members' values
	Hash        uint64 // of that copy; equal on members that have converged

	IsPacing       bool   // flow control limits the rate of this node's changes
	PendingChanges int    // held back by flow control now
	PacingWaits    uint64 // changes that flow control has held back
}

// Stats returns the node's statistics. They are at most half a second old.
func (n *Node) Stats() (Stats, error) {
	if !n.enter() {
		return Stats{}, n.stoppedError("stats")
	}
	defer n.exit()
	var s C.gb_engine_stats
	C.gb_node_read_stats(n.c, &s)
	return Stats{
		Rounds:            uint64(s.rounds),
		ExchangesBegun:    uint64(s.exchanges_begun),
		ExchangesAnswered: uint64(s.exchanges_answered),
		FramesReceived:    uint64(s.frames_received),
		FramesSent:        uint64(s.frames_sent),
		BytesReceived:     uint64(s.bytes_received),
		BytesSent:         uint64(s.bytes_sent),
		DeltasReceived:    uint64(s.deltas_received),
		DeltasSent:        uint64(s.deltas_sent),
		DeltasApplied:     uint64(s.deltas_applied),
		DeltasDuplicate:   uint64(s.deltas_duplicate),
		Dials:             uint64(s.dials),
		DialsFailed:       uint64(s.dials_failed),
		Probes:            uint64(s.probes),
		ProtocolErrors:    uint64(s.protocol_errors),
		MembersAlive:      int(s.members_alive),
		MembersSuspect:    int(s.members_suspect),
		MembersDead:       int(s.members_dead),
		MembersLeft:       int(s.members_left),
		Links:             int(s.links_open),
		QueuedBytes:       uint64(s.queued_bytes),
		Keys:              uint64(s.map_keys),
		Bytes:             uint64(s.map_bytes),
		Hash:              uint64(s.map_hash),
		IsPacing:          bool(s.is_pacing),
		PendingChanges:    int(s.pending_count),
		PacingWaits:       uint64(s.pacing_waits),
	}, nil
}
