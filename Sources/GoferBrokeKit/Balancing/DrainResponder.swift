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
        /// The node's handler owns it, until the node or the last balancer stops.
        weak var responder: DrainResponder?
        let name: [UInt8]
        let service: RequestService
    }

    private static let registrations = Mutex<[Registration]>([])

    private let balancers = Mutex<[BalancerState]>([])

    static func key(name: String, operation: String) throws(GoferBrokeError) -> RequestKey<[UInt8], [UInt8]> {
        guard (1...200).contains(name.utf8.count), !name.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else {
            let reason = "the name must have 1 to 200 bytes and no control characters, but is \(String(name.prefix(64)).debugDescription)"
            throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: reason)
        }
        return RequestKey("\(name).balancer.drain")
    }

    /// Adds a balancer to the responder of the node's present process. The first balancer starts it.
    static func add(_ balancer: BalancerState, on node: any ClusterNode, key: RequestKey<[UInt8], [UInt8]>) throws(GoferBrokeError) {
        let (messenger, name) = (node.messenger, Array(key.name.utf8))
        try Self.registrations.withLock { registrations throws(GoferBrokeError) in
            registrations.removeAll { $0.messenger == nil || $0.responder == nil }
            let known = registrations.first { $0.messenger === messenger && $0.name == name }?.responder
            let responder = known ?? DrainResponder()
            responder.balancers.withLock { $0.append(balancer) }
            guard known == nil else { return }
            let service = try node.serve(key) { _, sender in
                for balancer in responder.balancers.withLock({ $0 }) {
                    await balancer.waitUntilDrained(sender)
                }
                try Task.checkCancellation()
                return []
            }
            registrations.append(Registration(messenger: messenger, responder: responder, name: name, service: service))
        }
    }

    /// Removes a balancer. The last one of a responder frees the request name.
    static func remove(_ balancer: BalancerState) {
        Self.registrations.withLock { registrations in
            registrations.removeAll { registration in
                let isUnused = registration.responder?.balancers.withLock { balancers in
                    balancers.removeAll { $0 === balancer }
                    return balancers.isEmpty
                }
                if isUnused == true { registration.service.cancel() }
                return isUnused ?? true
            }
        }
    }
}
