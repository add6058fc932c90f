// SPDX-License-Identifier: Apache-2.0
// The names, help texts and values of a node's metrics.

internal import GoferBroke
internal import GoferBrokeMembership

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension MetricsText {
    mutating func addHealth(of node: GossipNode) {
        self.family("build_info", .gauge, "Always 1. The label is the version of GoferBroke.")
        self.sample(1 as Int, ["version": GoferBrokeVersion.current])
        self.family("node_info", .gauge, "Always 1. The labels are the names of the node and its cluster.")
        self.sample(1 as Int, ["name": node.name, "cluster_name": node.cluster])
        self.flag("responsive", node.isResponsive, "1 if the event loop made progress in the last 5 seconds.")
        self.flag("serving", node.isServing, "1 if the node has joined a cluster and has not begun to leave.")
    }

    mutating func addProblems(_ problems: [Problem]) {
        var rows = GossipNode.problemCodes.map { (code: $0.code, severity: $0.severity, count: 0) }
        for problem in problems {
            if let index = rows.firstIndex(where: { $0.code == problem.code && $0.severity == problem.severity }) {
                rows[index].count += 1
            } else {
                rows.append((problem.code, problem.severity, 1))
            }
        }
        self.family("problems", .gauge, "Current problems, by code and severity.")
        for row in rows {
            self.sample(row.count, ["code": row.code.rawValue, "severity": row.severity.rawValue])
        }
    }

    mutating func addMembers(_ statistics: NodeStatistics) {
        self.family("members", .gauge, "Known members by status, including this node.")
        self.sample(statistics.membersAlive, ["status": "alive"])
        self.sample(statistics.membersSuspect, ["status": "suspect"])
        self.sample(statistics.membersDead, ["status": "dead"])
        self.sample(statistics.membersLeft, ["status": "left"])
        self.gauge("state_keys", statistics.mapKeys, "Keys of all members that this node holds, including internal ones.")
        self.gauge("state_bytes", statistics.mapBytes, "Memory that the replicated state takes.")
    }

    mutating func addGossip(_ statistics: NodeStatistics, exchangeDurations: DurationHistogram) {
        self.counter("rounds_total", statistics.rounds, "Gossip rounds.")
        self.family("exchanges_total", .counter, "Anti-entropy exchanges, by the side that began them.")
        self.sample(statistics.exchangesBegun, ["initiator": "self"])
        self.sample(statistics.exchangesAnswered, ["initiator": "peer"])
        self.histogram("exchange_duration_seconds", exchangeDurations, "Duration of the exchanges that this node began.")
        self.counter("sent_bytes_total", statistics.bytesSent, "Bytes sent to members.")
        self.counter("received_bytes_total", statistics.bytesReceived, "Bytes received from members.")
        self.counter("frames_sent_total", statistics.framesSent, "Frames sent to members.")
        self.counter("frames_received_total", statistics.framesReceived, "Frames received from members.")
        self.counter("deltas_sent_total", statistics.deltasSent, "Updates sent to members.")
        self.counter("deltas_received_total", statistics.deltasReceived, "Updates received from members.")
        self.counter("deltas_applied_total", statistics.deltasApplied, "Received updates that were new.")
        self.counter("deltas_duplicate_total", statistics.deltasDuplicate, "Received updates that were known already.")
        self.counter("gaps_total", statistics.gaps, "Messages that arrived while earlier updates were missing.")
        self.counter("prunes_total", statistics.prunesSent, "Times that a link was removed from a push tree.")
        self.counter("grafts_total", statistics.graftsSent, "Times that a link was added to a push tree.")
        self.counter("resets_total", statistics.resetsReceived, "Times that a member's state was replaced by a full copy.")
        self.counter("protocol_errors_total", statistics.protocolErrors, "Protocol violations by peers.")
    }

    mutating func addFlowControl(_ statistics: NodeStatistics) {
        let load = statistics.load
        self.flag("pacing", load.isPacing, "1 while flow control limits this node's changes.")
        self.gauge("admitted_changes_per_second", real: load.admittedRate, "The rate of own changes that flow control allows.")
        self.gauge("offered_changes_per_second", real: load.offeredRate, "The recent rate of own changes.")
        self.gauge("pending_changes", load.pendingCount, "Own changes that flow control is holding back.")
        self.counter("paced_changes_total", statistics.pacingWaits, "Own changes that flow control delayed.")
        self.gauge("queued_bytes", statistics.queuedBytes, "Bytes that wait to be sent, on all links.")
    }

    mutating func addLinks(_ statistics: NodeStatistics, peers: [NodeReport.Link], network: NetworkStatus) {
        self.gauge("links", statistics.linksOpen, "Open links to members.")
        self.gauge("clients", statistics.clients, "Connections to the client socket and the client port.")
        self.counter("dials_total", statistics.dials, "Outgoing connection attempts.")
        self.counter("dials_failed_total", statistics.dialsFailed, "Outgoing connection attempts that failed.")
        self.counter("peers_rejected_total", statistics.rejectsSent, "Peers that this node rejected, such as those of another cluster.")
        self.gauge("relayed_links", network.relayedLinks, "Links that this node relays for other members.")
        self.counter("relayed_bytes_total", network.relayedBytes, "Bytes relayed for other members.")
        self.family("peer_phi", .gauge, "The suspicion level of each linked member.")
        for link in peers {
            self.sample(real: link.phi, ["peer": link.peer])
        }
        self.family("peer_round_trip_seconds", .gauge, "The round-trip time of each link that this node measures.")
        for link in peers {
            if let time = link.roundTrip { self.sample(real: Double(time) / 1e6, ["peer": link.peer]) }
        }
    }

    mutating func addDetector(of node: GossipNode) {
        let (work, localHealth) = node.detectorWork
        self.gauge("detector_local_health", localHealth, "How much the node doubts its own timing, from 0 (healthy) to 8.")
        self.counter("detector_checks_total", work.checks, "Checks of members that may have failed.")
        self.family("detector_probes_total", .counter, "Probes, sent directly or through another member.")
        self.sample(work.probes, ["route": "direct"])
        self.sample(work.probesThroughOthers, ["route": "indirect"])
        self.counter("detector_probes_answered_total", work.probesAnswered, "Probes that were answered.")
        self.counter("detector_accusations_total", work.accusations, "Suspicion reports that this node published.")
        self.counter("detector_retractions_total", work.retractions, "Suspicion reports that this node withdrew.")
        self.counter("detector_suspicions_total", work.suspicions, "Times that a member became suspect.")
        self.counter("detector_deaths_total", work.deaths, "Times that a member was declared dead.")
        self.counter("detector_revivals_total", work.deathsTakenBack, "Times that a dead member turned out to be running.")
        self.counter("detector_pauses_total", work.ownPauses, "Times that this node's own event loop was paused for too long.")
        self.family("detector_paused_seconds_total", .counter, "The total duration of those pauses.")
        self.sample(real: work.ownPauseTime / .seconds(1))
    }

    mutating func addSecurity(_ status: SecurityStatus) {
        self.family("tls_info", .gauge, "Always 1. The labels are the TLS mode and what a member must present.")
        self.sample(1 as Int, ["mode": status.mode.rawValue, "proof": status.proof.rawValue])
        self.gauge("tls_links", status.tlsLinks, "Open links that use TLS.")
        self.gauge("plain_links", status.plainLinks, "Open links that use plain TCP.")
        self.counter("tls_handshakes_total", status.handshakes, "Completed TLS handshakes.")
        self.counter("tls_reloads_total", status.reloads, "Reloads of credentials that took effect.")
        self.family("connections_refused_total", .counter, "Gossip and client connections refused before authentication, by reason.")
        for reason in SecurityStatus.Refusal.allCases {
            self.sample(status.refusals[reason] ?? 0, ["reason": reason.rawValue])
        }
        guard let certificate = status.certificate else { return }
        var periods = [("node", certificate.validity)]
        if let validity = certificate.caValidity { periods.append(("ca", validity)) }
        self.family("certificate_start_timestamp_seconds", .gauge, "When a certificate became valid, in Unix time.")
        for (name, validity) in periods {
            self.sample(real: validity.lowerBound.timeIntervalSince1970, ["certificate": name])
        }
        self.family("certificate_expiry_timestamp_seconds", .gauge, "When a certificate expires, in Unix time.")
        for (name, validity) in periods {
            self.sample(real: validity.upperBound.timeIntervalSince1970, ["certificate": name])
        }
        self.gauge("revocation_lists", status.revocations.listCount, "Revocation lists in force.")
        self.gauge("revoked_certificates", status.revocations.revokedCount, "Certificates that those lists revoke.")
        guard let due = status.revocations.nextUpdate else { return }
        self.family("revocation_list_next_update_timestamp_seconds", .gauge, "When the first list is due to be replaced, in Unix time.")
        self.sample(real: due.timeIntervalSince1970)
    }

    mutating func addCalls(_ counts: MessengerCounts) {
        self.family("calls_total", .counter, "Calls that this node started, by kind.")
        for kind in Call.Kind.allCases {
            self.sample(counts.started[kind] ?? 0, ["kind": Self.label(of: kind)])
        }
        self.family("calls_failed_total", .counter, "Own calls that failed or that a member did not answer, by kind.")
        for kind in Call.Kind.allCases {
            self.sample(counts.failed[kind] ?? 0, ["kind": Self.label(of: kind)])
        }
        self.gauge("calls_open", counts.open, "Own calls that have not ended.")
        self.histogram("request_duration_seconds", counts.requestDurations, "Time from an own request to its answer or error.")
        self.family("calls_handled_total", .counter, "Incoming requests and queries, by outcome.")
        self.sample(counts.handled, ["outcome": "answered"])
        self.sample(counts.handlerFailures, ["outcome": "failed"])
        self.sample(counts.refused, ["outcome": "refused"])
        self.gauge("handlers_running", counts.running, "Handlers of requests and queries that have not returned.")
    }

    private static func label(of kind: Call.Kind) -> String {
        switch kind {
        case .request: "request"
        case .query: "query"
        case .event: "event"
        case .receipt: "receipt"
        case .sync: "sync"
        }
    }

    mutating func addStorage(_ usage: DiskUsage?, problems: [Problem]) {
        let isFailing = problems.contains { $0.code == .dataDirectoryFull || $0.code == .dataDirectoryUnwritable }
        self.flag("storage_writes_failing", isFailing, "1 while writes to the data directory fail.")
        self.flag("storage_readable", usage != nil, "1 if the sizes of the journal and its file system could be read within a second.")
        guard let usage else { return }
        self.gauge("storage_journal_bytes", usage.journalBytes, "The size of the journal.")
        self.gauge("storage_free_bytes", real: usage.freeBytes, "Space that an unprivileged user can still use on the file system.")
        self.gauge("storage_size_bytes", real: usage.totalBytes, "The size of the data directory's file system.")
    }
}
