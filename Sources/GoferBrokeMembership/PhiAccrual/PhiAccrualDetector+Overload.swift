// SPDX-License-Identifier: Apache-2.0
// Keeps a node that is short of CPU time from blaming other members. csrc/detector has the same rule.

extension PhiAccrualDetector {
    /// In microseconds. Timers are up to this late on an idle host too.
    private static var usualLateness: Int64 { 50_000 }
    /// A probe takes several turns of two processes, and a busier process on the same host has much longer turns.
    private static var overloadFactor: Int64 { 40 }
    /// A seed and a joining node handle the whole member list in one turn, so the longest turns grow with the cluster.
    private var overloadScale: Int64 { Int64(max(self.liveRings.count / 100, 1)) }

    var isOverloaded: Bool { self.clock < self.overloadedUntil }

    /// One late tick excuses at most one more heartbeat interval of silence for each 100 members.
    mutating func noteLateness(now: DetectorTime) {
        guard let last = self.lastTick, now > self.tickExcusedUntil else { return }
        let excess = now.micros(since: last) - self.tickPeriod - Self.usualLateness
        guard excess > 0 else { return }
        let gain = self.overloadScale * self.timing.heartbeatInterval
        let most = min(max(self.overloadedUntil.micros(since: last), 0) + gain, Self.longestHold)
        let factor = self.overloadScale * Self.overloadFactor
        let excused = factor * min(excess, most / factor)
        self.overloadedUntil = max(self.overloadedUntil, now.advanced(by: excused))
    }

    /// Whether this node leaves the first accusation of a member to other observers.
    func isTooBusyToBlame(_ slot: Int32) -> Bool {
        guard self.isOverloaded, self.records[Int(slot)].status == .alive, let detail = self.detail(slot) else { return false }
        // A seed has links to many members that it does not observe.
        guard self.watched.contains(slot) || self.opinions.contains(slot) else { return true }
        let silence = self.clock.micros(since: max(self.details[detail].heardAt, self.details[detail].watchedSince))
        return silence < self.overloadedUntil.micros(since: self.clock)
    }
}
