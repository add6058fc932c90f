// SPDX-License-Identifier: Apache-2.0
// A trace: what happens around one node, in virtual time. The node is member 0.

import GoferBrokeMembership

typealias Milliseconds = Int

/// How a member answers this node.
enum Path {
    case healthy
    /// Its link works, but dials fail, as behind NAT.
    case undiallable
    /// Dials are answered, but its link delivers nothing.
    case stalled
    /// Only helpers reach it.
    case indirect
    case silent
    /// Its host refuses connections.
    case refusing
    /// A newer generation answers at its address.
    case superseded

    var carriesHeartbeats: Bool {
        self == .healthy || self == .undiallable
    }

    var isRunning: Bool {
        self != .silent && self != .refusing && self != .superseded
    }
}

/// The numbers are those of members.
enum Event: Equatable {
    case path(Int, Path)
    /// The member dials this node.
    case linkOpens(Int)
    case linkCloses(Int, LinkCloseCause)
    case traffic(Int)
    case heartbeat(Int, roundTrip: Milliseconds)
    case assumedHeartbeat(Int)
    case report(Int, by: Int, AccusationReason)
    case retraction(Int, by: Int)
    case refutation(Int)
    /// The member's next generation has not answered a dial yet.
    case restart(Int)
    case leave(Int)
    case forgottenElsewhere(Int)
    case forgotten(Int)
    /// This node's process stands still, and then reads what has arrived.
    case ownPause(Milliseconds)
}

struct Trace {
    /// Every event happens at a multiple of this. It is half a tick, so events come both with ticks and between them.
    static let step: Milliseconds = 50

    /// Includes this node, which begins with a link to each of its neighbours.
    var memberCount: Int
    var duration: Milliseconds
    /// Local health changes most timeouts, which would end the comparison of many traces early. So most of them hold it at 0.
    var hasLocalHealth = false
    var events: [(time: Milliseconds, event: Event)] = []

    static func name(of member: Int) -> String {
        "n\(member)"
    }

    static func member(named name: String) -> Int {
        guard let member = Int(name.dropFirst()) else { preconditionFailure("no member is named \(name)") }
        return member
    }

    /// The member's observers while the cluster is whole.
    func neighbours(of member: Int) -> [Int] {
        let names = (0..<self.memberCount).map(Self.name)
        return RingPlacement.neighbors(of: names[member], among: names).map(Self.member).sorted()
    }
}
