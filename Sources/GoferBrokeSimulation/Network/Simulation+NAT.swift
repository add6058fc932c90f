// SPDX-License-Identifier: Apache-2.0
// NAT routers: address translation, hole punching, and the loss of a router's tables.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// A masquerading router. Its nodes reach each other directly, and their private addresses lead nowhere from outside.
/// It filters by the remote address and port, and does not hairpin.
struct NATRouter: Sendable, Hashable {
    enum Kind: String, Sendable, CaseIterable {
        /// Keeps a connection's source port, and drops unsolicited SYNs.
        case keepsPorts = "keeps-ports"
        /// Gives each connection a new port, so no punch passes it.
        case randomPorts = "random-ports"
        /// Keeps the port, but resets an unsolicited SYN. A punch passes only if the two SYNs cross on their way.
        case resets
    }

    /// So many fit the simulated public addresses.
    static let countMax = 250

    var number: Int
    var kind: Kind

    var host: String { "203.0.113.\(self.number + 1)" }
}

/// The two public endpoints of one side of a hole punch.
struct PunchRoute: Hashable {
    var from: Endpoint
    var to: Endpoint
}

extension NodePlace {
    /// Each node has its own range of source ports, so a router's port identifies the node behind it.
    private static let firstSourcePort = 10_000
    private static let sourcePortCount = 50

    static func slot(ofSourcePort port: UInt16) -> Int {
        (Int(port) - Self.firstSourcePort) / Self.sourcePortCount
    }

    /// The next port of the node's range that is not `taken`.
    func takeSourcePort(except taken: UInt16 = 0) -> UInt16 {
        self.sourcePortNumber = (self.sourcePortNumber + 1) % Self.sourcePortCount
        let port = UInt16(truncatingIfNeeded: Self.firstSourcePort + Int(self.slot) * Self.sourcePortCount + self.sourcePortNumber)
        return port == taken ? self.takeSourcePort() : port
    }

    /// Whether some other node cannot dial it.
    var isHidden: Bool {
        self.isBehindNAT || self.router != nil
    }

    /// Whether a router stands between `other` and this node's address.
    func isBehindRouter(for other: NodePlace) -> Bool {
        self.router != nil && self.router != other.router
    }

    /// The address that `other` sees as the source of this node's packets.
    func host(seenBy other: NodePlace) -> String {
        self.router.flatMap { $0 == other.router ? nil : $0.host } ?? self.host
    }
}

extension Simulation {
    /// Begins one side of a punch. It is a dial of its own until its SYN meets the other side's, or the other side's meets it.
    func punch(_ target: Endpoint, timeout: UInt64, link: UInt64, carrier: UInt64, from place: NodePlace) {
        let number = self.dial(target, timeout: timeout, link: link, from: place)
        var port = self.connections[Int(number)].sourcePort
        if let at = place.links[carrier], self.isUsed(at.connection, at.use) {
            let mapped = self.connections[Int(at.connection)].sourcePort
            port = place.router?.kind == .randomPorts ? place.takeSourcePort(except: mapped) : mapped
        }
        self.connections[Int(number)].punch = PunchRoute(from: Endpoint(host: place.router?.host ?? place.host, port: port), to: target)
    }

    /// The node that the SYN of a punch travels to, or -1 if it is dropped.
    func punchTarget(_ route: PunchRoute) -> Int32 {
        let slot = NodePlace.slot(ofSourcePort: route.to.port)
        guard self.places.indices.contains(slot), route.from.host != route.to.host else { return -1 }
        let place = self.places[slot]
        return (place.router?.host ?? place.host) == route.to.host ? place.slot : -1
    }

    /// The SYN of a punch arrives. It connects if the other side is dialling the reverse route.
    func onPunchArrival(_ number: Int32, _ route: PunchRoute) {
        let connection = self.connections[Int(number)]
        let place = self.places[Int(connection.ends[1].node)]
        let back = self.paths.path(from: place.slot, to: connection.ends[0].node)
        guard !connection.ends[1].isOpen, !self.roll({ $0.chance(back.loss) }) else { return }
        let reverse = PunchRoute(from: route.to, to: route.from)
        let waiting = self.connections.firstIndex { !$0.isFree && !$0.isAnswered && $0.punch == reverse && !$0.ends[1].isOpen }
        // A public host resets a SYN for a closed port, too.
        guard waiting != nil || (place.router?.kind ?? .resets) == .resets else { return }
        let at = self.now + self.latency(back)
        self.push(.synAnswer, at: at, subject: number, guardNumber: connection.use, detail: waiting == nil ? 0 : 1)
        guard let waiting else { return }
        var end = self.connections[waiting].ends[0]
        end.stream.lastArrival = at
        self.connections[waiting].ends[0].isOpen = false
        self.freeIfOver(Int32(waiting))
        self.connections[Int(number)].ends[1] = end
        place.links[end.link] = NodePlace.LinkPlace(connection: number, use: connection.use, side: 1)
        self.give(.punched(link: end.link), to: place)
    }

    /// Every established connection through the router stops carrying packets, and neither end gets an error.
    func loseTables(ofRouter number: Int) {
        self.tell { "*** router \(number) loses its tables" }
        for (index, connection) in self.connections.enumerated() where !connection.isFree && connection.isAnswered {
            let inside = connection.ends.count { $0.node >= 0 && self.places[Int($0.node)].router?.number == number }
            self.connections[index].isSevered = connection.isSevered || inside == 1
        }
        for place in self.places where place.router?.number == number {
            // Its nodes are cut off until they notice and dial again, so they may be declared dead meanwhile.
            place.lastUnwellAt = max(place.lastUnwellAt, self.now)
        }
        self.traversalCounts.tableLosses += 1
    }
}
