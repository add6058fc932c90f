// SPDX-License-Identifier: Apache-2.0
// Tells a death that packet loss forced from one that the detector could have avoided.
//
// A quarter of the packets can be lost on an open path, and TCP then sometimes delivers nothing for many seconds. If that happens on the
// only path to a member, no detector can tell it from a partition. So the checker asks what the simulated TCP really did.

/// Two nodes, in either order.
struct NodePair: Hashable, Sendable {
    let lower: Int32
    let upper: Int32

    init(_ first: Int32, _ second: Int32) {
        self.lower = min(first, second)
        self.upper = max(first, second)
    }
}

extension Simulation {
    /// A report and its refutation must both cross the path within the window.
    private static let longestWait: UInt64 = DeathWatch.window / 2

    func noteProgress(_ number: Int32, _ side: Int) {
        self.noteStall(number, side)
        self.connections[Int(number)].ends[side].stream.waitingSince = self.now
        let ends = self.connections[Int(number)].ends
        self.deaths.progress[SIMD2(ends[side].node, ends[1 - side].node)] = self.now
    }

    /// Call it before a stream's wait ends. A connection that only recovers from a cut is no excuse, because a node can dial again.
    /// Nor is one that waits while another connection of the same nodes delivers.
    func noteStall(_ number: Int32, _ side: Int) {
        let ends = self.connections[Int(number)].ends
        guard ends[side].stream.isSlow, let waitingSince = ends[side].stream.waitingSince else { return }
        let (from, to) = (ends[side].node, ends[1 - side].node)
        guard self.now - max(waitingSince, self.deaths.progress[SIMD2(from, to)] ?? 0) >= Self.longestWait else { return }
        if self.paths.path(from: from, to: to).loss > 0 || self.paths.path(from: to, to: from).loss > 0 {
            self.deaths.stalls[NodePair(from, to)] = self.now
        }
    }

    /// Whether open paths joined the two nodes for the whole window, but each of them stalled in that time.
    func hasEveryPathStalled(_ observer: NodePlace, _ target: NodePlace) -> Bool {
        guard self.areJoined(observer, target) else { return false }
        for number in self.connections.indices where !self.connections[number].isFree {
            for side in self.connections[number].ends.indices {
                self.noteStall(Int32(number), side)
            }
        }
        // Enough of a stall must lie within the window.
        let stalled = self.deaths.stalls.filter { self.now - $0.value <= DeathWatch.window - Self.longestWait }.keys
        let parts = self.joinedParts(avoiding: Set(stalled))
        return parts[Int(observer.slot)] != parts[Int(target.slot)]
    }
}
