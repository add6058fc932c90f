// SPDX-License-Identifier: Apache-2.0
// How a node serves the verbs that read the service catalog.

extension ClientItem {
    static var synced: ClientItem { ClientItem("synced", [String: String]()) }

    fileprivate init(entry: CatalogEntry) {
        var answer = InstanceAnswer(entry.instance)
        answer.lostMilliseconds = entry.lost?.age.wholeMilliseconds
        self.init(entry.listed == nil ? "deleted" : "set", answer)
    }
}

extension ClientMessaging {
    private struct Revisions: Equatable {
        var listed: UInt64?
        var lost: UInt64?
    }

    /// What a watch has sent.
    private struct Sent {
        let includesLost: Bool
        var byService: [String: [InstanceKeyAnswer: Revisions]] = [:]
    }

    /// How often a watch sends changes until the node is synced.
    private static let unsyncedInterval = Duration.milliseconds(500)

    /// Returns whether all instances were sent.
    func listServices(named name: String?, send: ClientSend) async throws(ClientFailure) -> Bool {
        try await Self.list(self.entries(of: try name.map(ServiceInstance.checkedName)).filter { $0.listed != nil }, send: send)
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
        return try await Self.list(CatalogEntry.merging(instances, with: []), send: send)
    }

    private static func list(_ entries: [CatalogEntry], send: ClientSend) async throws(ClientFailure) -> Bool {
        for entry in entries {
            guard !Task.isCancelled, try await send(ClientItem(entry: entry)) else { return false }
        }
        return true
    }

    /// Nothing is queued for a slow client: it gets the difference between what it has and the latest state.
    func watchServices(_ message: ClientRequestMessage, access: ClientAccess, send: ClientSend) async throws(ClientFailure) {
        let name = try message.name.map(ServiceInstance.checkedName)
        guard let feed = try self.node().catalog.changes(of: name), await feed.next() != nil else { return }
        var sent = Sent(includesLost: message.includesLost == true)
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
        // A withdrawal does not name its service, so a token's rules cannot filter it.
        let synced = sent.includesLost && access.seesCluster ? try await self.syncedWithGone() : ClientItem.synced
        guard !Task.isCancelled, try await send(synced) else { return }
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
        var former: [String: [InstanceKeyAnswer: Revisions]] = [:]
        if let service { former[service] = sent.byService.removeValue(forKey: service) } else { swap(&former, &sent.byService) }
        var changed: [CatalogEntry] = []
        for entry in try self.entries(of: service) where sent.includesLost || entry.listed != nil {
            let key = InstanceKeyAnswer(entry.instance)
            let revisions = Revisions(listed: entry.listed?.revision, lost: sent.includesLost ? entry.lost?.instance.revision : nil)
            sent.byService[key.service, default: [:]][key] = revisions
            if former[key.service]?.removeValue(forKey: key) != revisions { changed.append(entry) }
        }
        for (index, entry) in changed.enumerated() {
            var item = ClientItem(entry: entry)
            // An instance of another service may never follow, because a token's scope can hide it.
            item.isFollowed = changed.dropFirst(index + 1).first?.instance.service == entry.instance.service
            guard !Task.isCancelled, try await send(item) else { return false }
        }
        // Removals come last, so that the client's copy is not empty while one instance replaces another.
        for key in former.values.flatMap({ $0.keys }) {
            guard !Task.isCancelled, try await send(ClientItem("deleted", key)) else { return false }
        }
        return true
    }

    private func syncedWithGone() async throws(ClientFailure) -> ClientItem {
        let node = try self.node()
        do throws(GoferBrokeError) {
            let gone = try await node.goneInstances().map { ServicesSyncedAnswer.Gone(node: $0.node, id: $0.id) }
            return ClientItem("synced", ServicesSyncedAnswer(gone: gone.isEmpty ? nil : gone))
        } catch {
            throw ClientFailure(error)
        }
    }

    private func entries(of service: String?) throws(ClientFailure) -> [CatalogEntry] {
        let node = try self.node()
        do {
            return try node.catalogEntries(of: service)
        } catch {
            throw ClientFailure(error)
        }
    }
}
