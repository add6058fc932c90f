// SPDX-License-Identifier: Apache-2.0
// The callers' side of a drain.
//
// A server sets the tag `draining=true` and sends the query `NAME.balancer.drain` to all live members. A member answers when each of
// its balancers has seen the tag and has no request in flight to the server. A member without a balancer has no handler, which
// also counts as an answer. The query and the answer are empty, and receivers ignore their bytes, so a later release can add some.

internal import GoferBroke

/// Answers drain queries for all balancers of one node that have the same name, since a request name can have only one handler.
final class DrainResponder: Sendable {
    private struct Registration {
        weak var messenger: Messenger?
        /// The node's handler owns it, until the node stops.
        weak var responder: DrainResponder?
        let name: [UInt8]
    }

    private static let registrations = Lock<[Registration]>([])

    private let balancers = Lock<[BalancerState]>([])

    static func key(name: String, operation: String) throws(GoferBrokeError) -> RequestKey<[UInt8], [UInt8]> {
        guard (1...200).contains(name.utf8.count), !name.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else {
            let reason = "the name must have 1 to 200 bytes and no control characters, but is \(String(name.prefix(64)).debugDescription)"
            throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: reason)
        }
        return RequestKey("\(name).balancer.drain")
    }

    /// The responder of the node's present process. The first call starts it.
    static func shared(on node: any ClusterNode, key: RequestKey<[UInt8], [UInt8]>) throws(GoferBrokeError) -> DrainResponder {
        let (messenger, name) = (node.messenger, Array(key.name.utf8))
        return try Self.registrations.withLock { registrations throws(GoferBrokeError) in
            registrations.removeAll { $0.messenger == nil || $0.responder == nil }
            if let known = registrations.first(where: { $0.messenger === messenger && $0.name == name })?.responder { return known }
            let responder = DrainResponder()
            try node.serve(key) { _, sender in
                for balancer in responder.balancers.withLock({ $0 }) {
                    await balancer.waitUntilDrained(sender)
                }
                try Task.checkCancellation()
                return []
            }
            registrations.append(Registration(messenger: messenger, responder: responder, name: name))
            return responder
        }
    }

    func add(_ balancer: BalancerState) {
        self.balancers.withLock { $0.append(balancer) }
    }

    func remove(_ balancer: BalancerState) {
        self.balancers.withLock { balancers in balancers.removeAll { $0 === balancer } }
    }
}
