// SPDX-License-Identifier: Apache-2.0
// Gives the core the failure detector's figures, and reads the core's metrics.

internal import CGoferBroke
internal import GoferBrokeMembership

extension NodeHandle {
    /// What the core cannot see by itself.
    struct HostState: Sendable {
        let isResponsive: Bool
        let isServing: Bool
        let runningHandlerCount: Int
    }

    enum MetricsUse {
        /// For Prometheus, with the metrics of the process.
        case scrape
        /// For swift-metrics, where the process is the application's to describe.
        case reading
        /// The same without a wait, so the figures of the event loop and the disk may be old or missing.
        case lastReading
    }

    static let metricsContentType = GB_METRICS_CONTENT_TYPE

    /// Does nothing if the node was closed or the core has no memory. The next report replaces this one anyway.
    func reportHealth(_ statistics: DetectorStatistics, localHealth: Int, links: [MemberReport]) {
        var work = gb_bridge_detector_work(
            checks: statistics.checks,
            probes: statistics.probes,
            probes_through_others: statistics.probesThroughOthers,
            probes_answered: statistics.probesAnswered,
            accusations: statistics.accusations,
            retractions: statistics.retractions,
            suspicions: statistics.suspicions,
            deaths: statistics.deaths,
            revivals: statistics.deathsTakenBack,
            pauses: statistics.ownPauses,
            paused_us: statistics.ownPauseTime.clampedMicroseconds,
            local_health: UInt32(clamping: localHealth)
        )
        let pool = CStringPool()
        let links = links.map { link in
            gb_bridge_link(
                peer: gb_slice(base: pool.copy(Array(link.name.utf8)), len: link.name.utf8.count),
                phi: link.phi,
                round_trip_us: link.roundTrip.map { max(1, $0.clampedMicroseconds) } ?? 0
            )
        }
        _ = withExtendedLifetime(pool) { self.withCore { gb_bridge_report_health($0, &work, links, links.count) } }
    }

    /// Blocks for up to a second if the event loop or the disk hangs, except for the last reading.
    func metricsText(_ state: HostState, for use: MetricsUse) throws(GoferBrokeError) -> [UInt8] {
        let operation = "read the metrics"
        var host = gb_bridge_host_state(
            is_responsive: state.isResponsive,
            is_serving: state.isServing,
            cannot_wait: use == .lastReading,
            handlers_running: UInt32(clamping: state.runningHandlerCount)
        )
        // Enough for the most links and services with the longest names, because a second call could wait again.
        var capacity = 256 << 10
        return try self.withNode(operation) { node throws(GoferBrokeError) in
            while true {
                let buffer = UnsafeMutablePointer<CChar>.allocate(capacity: capacity)
                defer { buffer.deallocate() }
                var size = 0
                let err = gb_bridge_metrics(node, use == .scrape ? GB_METRICS_PROCESS : 0, &host, buffer, capacity, &size)
                if err != GB_ETOOBIG {
                    try GoferBrokeError.check(err, operation)
                    return [UInt8](UnsafeRawBufferPointer(start: buffer, count: size))
                }
                capacity = 2 * size
            }
        }
    }
}
