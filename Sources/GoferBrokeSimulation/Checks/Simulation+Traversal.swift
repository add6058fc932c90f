// SPDX-License-Identifier: Apache-2.0
// Counts punched and relayed links, and checks that nodes behind routers get the links that they can have.

internal import GoferBroke

/// What NAT traversal did in a run.
public struct TraversalCounts: Sendable, Hashable {
    /// Links that were made by hole punching. Links are sampled once a simulated second, so shorter ones may be missed.
    public var punchedLinks = 0
    /// Links that ran through a relay, sampled in the same way.
    public var relayedLinks = 0
    /// How often a router lost its tables.
    public var tableLosses = 0

    /// All counts are zero.
    public init() {}
}

extension Simulation {
    /// Counts each link that is punched or relayed now and was not at the last call, at its end with the lesser name.
    func countTraversedLinks() {
        for place in self.running {
            for member in place.engine?.members ?? [] where place.name < member.name && member.link != place.linkKinds[member.name] {
                place.linkKinds[member.name] = member.link
                self.traversalCounts.punchedLinks += member.link == .punched ? 1 : 0
                self.traversalCounts.relayedLinks += member.link == .relayed ? 1 : 0
            }
        }
    }

    /// In a full mesh, every two nodes that the routers allow to have a link get one within 30 s.
    func checkTraversal() {
        // All may agree before a node has noticed that its router dropped its connections. That fault is not over yet.
        if self.hasSeveredLink,
            !self.run(within: .seconds(60), step: .milliseconds(250), until: { !self.hasSeveredLink && self.isAgreed() })
        {
            self.violate(
                self.disagreement() ?? Violation(kind: .links, observer: "scenario", text: "a dead link is open 60 s after all agreed")
            )
        }
        guard self.violations.isEmpty, self.running.count <= 16 else { return }
        _ = self.run(within: .seconds(30), step: .milliseconds(250)) { self.missingLink() == nil }
        if self.violations.isEmpty, let violation = self.missingLink() { self.violate(violation) }
    }

    /// The dials that a quiet node may make in ten seconds because routers prevent links. It keeps dialling, punching and probing each
    /// member that it has no link to, and it helps the other nodes to probe theirs.
    func traversalDials(of place: NodePlace) -> UInt64 {
        guard self.options.usesTraversal else { return 0 }
        func unlinkedCount(_ place: NodePlace) -> Int {
            place.engine?.members.count { !$0.isSelf && $0.status < .dead && $0.link == nil } ?? 0
        }
        return UInt64(10 * unlinkedCount(place) + self.running.map(unlinkedCount).reduce(0, +))
    }

    private var hasSeveredLink: Bool {
        func isHeld(_ end: ConnectionEnd) -> Bool {
            end.isOpen && end.node >= 0 && self.places[Int(end.node)].isRunning && self.places[Int(end.node)].life == end.life
        }
        return self.connections.contains { !$0.isFree && $0.isSevered && $0.ends.contains(where: isHeld) }
    }

    private func missingLink() -> Violation? {
        let running = self.running
        let hasRelay = running.contains { !$0.isHidden && $0.mayRelay }
        func canLink(_ a: NodePlace, _ b: NodePlace) -> Bool {
            guard let first = a.router, let second = b.router, first != second else { return true }
            return (first.kind == .keepsPorts && second.kind == .keepsPorts) || (hasRelay && a.mayRelay && b.mayRelay)
        }
        for place in running {
            for other in running where other !== place && canLink(place, other) && place.engine?.member(other.name)?.link == nil {
                return Violation(kind: .links, observer: place.name, text: "has no link to \(other.name) 30 s after all agreed")
            }
        }
        return nil
    }
}
