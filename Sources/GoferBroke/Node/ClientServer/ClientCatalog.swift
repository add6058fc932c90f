// SPDX-License-Identifier: Apache-2.0
// How a node serves the verbs that read the service catalog.

extension ClientItem {
    static var synced: ClientItem { ClientItem("synced", [String: String]()) }
}

extension ClientMessaging {
    /// The revisions of the instances that a watch has sent, by service.
    private typealias Sent = [String: [InstanceKeyAnswer: UInt64]]

    /// How often a watch sends changes until the node is synced.
    private static let unsyncedInterval = Duration.milliseconds(500)

    /// Returns whether all instances were sent.
    func listServices(named name: String?, send: ClientSend) async throws(ClientFailure) -> Bool {
        try await Self.list(self.instances(of: try name.map(ServiceInstance.checkedName)), send: send)
    }

    /// The same for this node's instances whose probes have not just passed.
    func listUnverified(named name: String?, send: ClientSend) async throws(ClientFailure) -> Bool {
        let service = try name.map(ServiceInstance.checkedName)
        let own = try self.node().ownInstances
        let instances: [ServiceInstance]
        do throws(GoferBrokeError) {
            instances = try await own.read { logic throws(GoferBrokeError) in try logic.unverified(of: service) }
        } catch {
            throw ClientFailure(error)
        }
        return try await Self.list(instances, send: send)
    }

    private static func list(_ instances: [ServiceInstance], send: ClientSend) async throws(ClientFailure) -> Bool {
        for instance in instances {
            guard !Task.isCancelled, try await send(ClientItem("set", InstanceAnswer(instance))) else { return false }
        }
        return true
    }

    /// Nothing is queued for a slow client: it gets the difference between what it has and the latest state.
    func watchServices(named name: String?, send: ClientSend) async throws(ClientFailure) {
        let name = try name.map(ServiceInstance.checkedName)
        guard let feed = try self.node().catalog.changes(of: name), await feed.next() != nil else { return }
        var sent = Sent()
        var listedRevision: UInt64?
        var isSynced = false
        while !Task.isCancelled {
            let revision = try self.node().revision(ofService: name)
            if revision != listedRevision, try await !self.update(&sent, service: name, send: send) { return }
            listedRevision = revision
            if isSynced { break }
            let node = try self.node()
            let outcome = await node.syncWait.outcome(within: Self.unsyncedInterval, on: node.processRuntime)
            guard outcome != .closed else { return }
            isSynced = outcome == .synced
        }
        guard !Task.isCancelled, try await send(.synced) else { return }
        while let change = await feed.next() {
            var services = [name]
            if case .services(let changed) = change { services = changed.sorted() }
            for service in services {
                guard try await self.update(&sent, service: service, send: send) else { return }
            }
        }
    }

    /// Sends what has changed in a service, or in all. Returns false if the stream must end.
    private func update(_ sent: inout Sent, service: String?, send: ClientSend) async throws(ClientFailure) -> Bool {
        var former = Sent()
        if let service { former[service] = sent.removeValue(forKey: service) } else { swap(&former, &sent) }
        var changed: [ServiceInstance] = []
        for instance in try self.instances(of: service) {
            let key = InstanceKeyAnswer(instance)
            sent[key.service, default: [:]][key] = instance.revision
            if former[key.service]?.removeValue(forKey: key) != instance.revision { changed.append(instance) }
        }
        for (index, instance) in changed.enumerated() {
            var item = ClientItem("set", InstanceAnswer(instance))
            // An instance of another service may never follow, because a token's scope can hide it.
            item.isFollowed = changed.dropFirst(index + 1).first?.service == instance.service
            guard !Task.isCancelled, try await send(item) else { return false }
        }
        // Removals come last, so that the client's copy is not empty while one instance replaces another.
        for key in former.values.flatMap({ $0.keys }) {
            guard !Task.isCancelled, try await send(ClientItem("deleted", key)) else { return false }
        }
        return true
    }

    private func instances(of service: String?) throws(ClientFailure) -> [ServiceInstance] {
        let catalog = try self.node().catalog
        do {
            return try catalog.instances(of: service)
        } catch {
            throw ClientFailure(error)
        }
    }
}
