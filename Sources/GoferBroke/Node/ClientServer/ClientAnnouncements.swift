// SPDX-License-Identifier: Apache-2.0
// The instances that clients announce: the verbs `announce`, `announce_renew`, `withdraw` and `report_health`.

internal import Logging

/// An announced instance with the application's last report, for the node's next process.
package struct AnnouncedInstance: Codable, Sendable {
    package var instance: ClientInstance
    var health: String?
    var output: String?
}

/// Keeps an instance in the catalog while a connection holds it with a running lease.
///
/// The catalog is changed under the lock, so the loop's thread and the event queue must not take it.
final class ClientAnnouncements: Sendable {
    /// Leases count ticks instead of time, so a pause of the node costs them one tick.
    private static let tick = Duration.milliseconds(100)
    private static let defaultLease = Duration.seconds(20)
    /// Stands for the previous process's clients, while they reconnect. No connection has this id.
    private static let formerLink: UInt64 = 0
    private static let formerLease = Duration.seconds(3)
    /// `GB_CHECK_APPLICATION`
    private static let checkID = "app"

    private struct Hold {
        let instance: ClientInstance
        let lease: Duration
        var silence = Duration.zero

        /// The first tick may come at once.
        var isRunning: Bool { self.silence < self.lease + ClientAnnouncements.tick }
    }

    private struct Entry {
        /// Its report is kept only while it is not in the catalog.
        var last: AnnouncedInstance
        var isListed = true
        /// By link.
        var holds: [UInt64: Hold] = [:]
    }

    private struct State {
        /// By the bytes of the id.
        var entries: [[UInt8]: Entry] = [:]
        var isTicking = false
    }

    private let state = Mutex(State())

    func answer(_ message: ClientRequestMessage, lease: Duration?, link: UInt64, on node: GossipNode) async throws(ClientFailure) -> [UInt8]
    {
        guard link != Self.formerLink else { throw ClientFailure(.badRequest, "\(message.verb.rawValue) needs a client connection") }
        guard message.output == nil || message.health != nil else {
            throw ClientFailure(.badRequest, "announce takes \"output\" only together with \"health\"")
        }
        var isRemoved = false
        do {
            try await node.whenNotFull(message.verb.rawValue) { () throws(GoferBrokeError) in
                isRemoved = try self.state.withLock { state throws(GoferBrokeError) in
                    try self.apply(message, lease: lease ?? Self.defaultLease, link: link, &state, node)
                }
            }
        } catch {
            throw ClientFailure(error)
        }
        if let instance = message.instance { return try ClientJSON.encode(["id": instance.instanceID]) }
        return try ClientJSON.encode(message.verb == .withdraw ? ["removed": isRemoved] : [:])
    }

    /// Returns whether a withdrawal has ended the last running hold.
    private func apply(_ message: ClientRequestMessage, lease: Duration, link: UInt64, _ state: inout State, _ node: GossipNode)
        throws(GoferBrokeError) -> Bool
    {
        let (id, key, operation) = (message.id ?? "", Array((message.id ?? "").utf8), message.verb.rawValue)
        guard message.verb != .announceRenew else {
            let keys = state.entries.filter { $0.value.holds[link] != nil }.keys
            for key in keys { state.entries[key]?.holds[link]?.silence = .zero }
            for key in keys { try Self.settle(key, &state, node) }
            return false
        }
        // A connection's request is cancelled before its holds are released, so none is left behind.
        guard !Task.isCancelled else { throw GoferBrokeError(code: .cancelled, operation: operation, reason: "the request was cancelled") }
        // The next process would not know of the change.
        guard !node.hasAnnouncedRestart else {
            throw GoferBrokeError(code: .closed, operation: operation, reason: "the node is restarting")
        }
        let health = message.health.map(ServiceInstance.Health.init)
        try health?.checkAsReport(operation: operation)
        if let instance = message.instance {
            let announced = AnnouncedInstance(instance: instance, health: message.health, output: message.output)
            try self.hold(announced, lease: lease, link: link, &state, node)
            return false
        }
        if state.entries[key] == nil { try Self.requireUnused(id, operation: operation, node) }
        guard let health else {
            guard let hold = state.entries[key]?.holds.removeValue(forKey: link) else { return false }
            do {
                try Self.settle(key, &state, node)
            } catch {
                state.entries[key]?.holds[link] = hold
                throw error
            }
            return state.entries[key]?.isListed != true
        }
        guard let entry = state.entries[key], entry.holds[link] != nil, ["", Self.checkID].contains(message.checkID ?? "") else {
            let reason = "this connection has not announced \(id.clientQuoted), or the check is not \"\(Self.checkID)\""
            throw GoferBrokeError(code: .notFound, operation: operation, reason: reason)
        }
        if entry.isListed {
            try node.handle.apply(.report(id: id, check: nil, health: health, output: message.output ?? ""))
        } else {
            let output = message.output.map { String(decoding: $0.utf8.prefix(1_024), as: UTF8.self) }
            state.entries[key]?.last = AnnouncedInstance(instance: entry.last.instance, health: message.health, output: output)
        }
        return false
    }

    private func hold(_ new: AnnouncedInstance, lease: Duration, link: UInt64, _ state: inout State, _ node: GossipNode)
        throws(GoferBrokeError)
    {
        let (id, key) = (new.instance.instanceID, Array(new.instance.instanceID.utf8))
        var holds = state.entries[key]?.holds ?? [:]
        if state.entries[key] == nil {
            try Self.requireUnused(id, operation: "announce", node)
            // The catalog's own limit does not count those whose leases have lapsed.
            guard state.entries.count < ServiceInstance.countMax else {
                let reason = "a node may have at most \(ServiceInstance.countMax) instances"
                throw GoferBrokeError(code: .tooManyKeys, operation: "announce", reason: reason)
            }
        }
        guard holds.allSatisfy({ $0.key == link || $0.value.instance.service.lowercased() == new.instance.service.lowercased() }) else {
            let reason = "another client uses the id \(id.clientQuoted) for another service; choose another id"
            throw GoferBrokeError(code: .invalidArgument, operation: "announce", reason: reason)
        }
        try Self.list(new, node)
        holds[Self.formerLink] = nil
        holds[link] = Hold(instance: new.instance, lease: lease)
        state.entries[key] = Entry(last: AnnouncedInstance(instance: new.instance), holds: holds)
        guard !state.isTicking else { return }
        state.isTicking = true
        _ = node.spawned.spawn { [owner = WeakNode(node)] in
            while (try? await Task.sleep(for: Self.tick)) != nil, let node = owner.node, self.countTick(on: node) {}
        }
    }

    private static func requireUnused(_ id: String, operation: String, _ node: GossipNode) throws(GoferBrokeError) {
        guard try !node.instances(on: node.name, id: id).isEmpty else { return }
        let reason = "the instance \(id.clientQuoted) belongs to the node itself; choose another id"
        throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: reason)
    }

    /// A new instance has its health from its first moment.
    private static func list(_ announced: AnnouncedInstance, _ node: GossipNode) throws(GoferBrokeError) {
        var definition = announced.instance.definition
        guard let health = announced.health.map(ServiceInstance.Health.init) else { return try node.handle.apply(.announce(definition)) }
        var check = ServiceInstance.Check(id: self.checkID, health: health, timeToLive: definition.timeToLive.take())
        (check.kind, check.output) = (check.timeToLive == nil ? "report" : "ttl", announced.output ?? "")
        definition.checks = [check]
        try node.handle.apply(.announce(definition))
        // An instance that was listed already has kept its state.
        try? node.handle.apply(.report(id: definition.instanceID, check: nil, health: health, output: check.output))
    }

    private static func withReport(_ instance: ClientInstance, _ node: GossipNode) -> AnnouncedInstance {
        let check = (try? node.instances(on: node.name, of: instance.service, id: instance.instanceID))?.first?.checks.first
        return AnnouncedInstance(instance: instance, health: check?.health.rawValue, output: check?.output)
    }

    /// Brings the catalog in line with an entry's holds. After an error, the next tick tries again.
    private static func settle(_ key: [UInt8], _ state: inout State, _ node: GossipNode) throws(GoferBrokeError) {
        guard var entry = state.entries[key] else { return }
        let wanted = entry.holds.values.filter(\.isRunning).map(\.instance)
        if entry.isListed ? !wanted.contains(entry.last.instance) : !wanted.isEmpty {
            guard !node.hasAnnouncedRestart else { return }
            if let instance = wanted.first {
                entry.last.instance = instance
                try self.list(entry.last, node)
                entry.last = AnnouncedInstance(instance: instance)
            } else {
                entry.last = self.withReport(entry.last.instance, node)
                try node.handle.apply(.withdraw(id: entry.last.instance.instanceID))
            }
            entry.isListed = !wanted.isEmpty
        }
        state.entries[key] = entry.isListed || entry.holds.keys.contains { $0 != self.formerLink } ? entry : nil
    }

    /// Returns whether any entry is left.
    private func countTick(on node: GossipNode) -> Bool {
        let (lapsed, isTicking) = self.state.withLock { state in
            var lapsed: [String] = []
            for (key, entry) in state.entries {
                for link in entry.holds.keys { state.entries[key]?.holds[link]?.silence += Self.tick }
                try? Self.settle(key, &state, node)
                if entry.isListed, state.entries[key]?.isListed != true { lapsed.append(entry.last.instance.instanceID) }
            }
            state.isTicking = !state.entries.isEmpty
            return (lapsed, state.isTicking)
        }
        for id in lapsed { node.logger.warning("withdrew an instance because its application is silent", metadata: ["id": "\(id)"]) }
        return isTicking
    }

    func release(link: UInt64, on node: GossipNode) {
        self.state.withLock { state in
            for (key, entry) in state.entries where entry.holds[link] != nil {
                state.entries[key]?.holds[link] = nil
                try? Self.settle(key, &state, node)
            }
        }
    }

    /// Makes a change for the node itself, which takes the id away from the clients.
    func overrule(with change: ServiceChange, on node: GossipNode) throws(GoferBrokeError) {
        let id: String
        switch change {
        case .announce(let definition): id = definition.instanceID
        case .withdraw(let withdrawn): id = withdrawn
        default: return try node.handle.apply(change)
        }
        try self.state.withLock { state throws(GoferBrokeError) in
            if case .announce = change, let entry = state.entries[Array(id.utf8)], entry.isListed {
                // Otherwise the node's instance would inherit a report that nobody can change.
                let last = Self.withReport(entry.last.instance, node)
                try node.handle.apply(.withdraw(id: id))
                state.entries[Array(id.utf8)] = Entry(last: last, isListed: false, holds: entry.holds)
            }
            try node.handle.apply(change)
            state.entries[Array(id.utf8)] = nil
        }
    }

    fileprivate func listed(on node: GossipNode) -> [AnnouncedInstance] {
        self.state.withLock { $0.entries.values.filter(\.isListed).map { Self.withReport($0.last.instance, node) } }
    }

    fileprivate func adopt(_ instances: [AnnouncedInstance], on node: GossipNode) {
        self.state.withLock { state in
            // A client may be back already, or the node's new configuration may have the id.
            for announced in instances where state.entries[Array(announced.instance.instanceID.utf8)] == nil {
                try? self.hold(announced, lease: Self.formerLease, link: Self.formerLink, &state, node)
            }
        }
    }
}

extension GossipNode {
    /// The instances that clients hold now.
    package var announcedByClients: [AnnouncedInstance] { self.clientDoor.announcements.listed(on: self) }

    /// Lists the previous process's ``announcedByClients`` for the time that their clients need to reconnect.
    package func adopt(_ instances: [AnnouncedInstance]) {
        self.clientDoor.announcements.adopt(instances, on: self)
    }
}
