// SPDX-License-Identifier: Apache-2.0
// A client's followed values and services, and its reads of the catalog.

extension GossipClient {
    /// Keeps a shared value in memory, so that reading it never waits or fails.
    ///
    /// This waits for the node's value within the timeout. If no node comes, it returns with the default and keeps trying.
    /// It throws if the node refuses the client or the request.
    public func follow<Value: DeltaValue>(_ key: SharedKey<Value>, default standard: Value) async throws(GoferBrokeError)
        -> FollowedValue<Value>
    {
        FollowedValue(try await self.session.follow(key.group, key: key.key), default: standard)
    }

    /// As ``follow(_:default:)``, for all shared values of a group.
    public func follow(group: String) async throws(GoferBrokeError) -> FollowedGroup {
        try await self.session.follow(DeltaLabel(group), key: nil)
    }

    /// As ``follow(_:default:)``, for the instances of a service.
    public func follow(service: String) async throws(GoferBrokeError) -> FollowedService {
        try await self.session.follow(service: service)
    }

    /// The service instances of the cluster.
    public var catalog: Catalog { Catalog(client: self) }

    /// A client's form of the reads of ``ServiceCatalog``. Each asks the node; ``GossipClient/follow(service:)`` avoids that.
    public struct Catalog: Sendable {
        let client: GossipClient

        /// The instances of one service or of all, whatever their health. Some may be missing until the node is synced.
        public func instances(of service: String? = nil) async throws(GoferBrokeError) -> [ServiceInstance] {
            try await self.client.session.list(ClientRequestMessage(.services, name: service), of: InstanceAnswer.self).map(\.instance)
        }

        /// An offered instance, as ``ServiceCatalog/pick(_:)`` chooses it. Throws `notFound` if a synced node knows none.
        public func pick(_ service: String) async throws(GoferBrokeError) -> ServiceInstance {
            var instances = try await self.instances(of: service)
            if !instances.contains(where: \.health.isOffered) {
                try await self.client.waitUntilSynced(timeout: self.client.session.configuration.timeout)
                instances = try await self.instances(of: service)
            }
            return try FollowedService.pick(service, from: instances, random: .random(in: .min ... .max))
        }

        /// The instances once the node is synced, and again after each change. A slow reader skips to the latest list.
        public func watch(_ service: String? = nil) -> AsyncThrowingStream<[ServiceInstance], any Error> {
            .producing(keepingNewest: 1) { output in
                let followed = try await self.client.session.follow(service: service)
                guard await followed.replica.waitUntilComplete() else { return }
                for await instances in followed.changes { output.yield(instances) }
            }
        }
    }
}

extension AsyncThrowingStream where Failure == any Error, Element: Sendable {
    /// Runs `body` for as long as the stream has a reader.
    static func producing(keepingNewest count: Int, _ body: @escaping @Sendable (Continuation) async throws -> Void) -> Self {
        let (stream, output) = Self.makeStream(bufferingPolicy: .bufferingNewest(count))
        let task = Task {
            do {
                try await body(output)
                output.finish()
            } catch {
                output.finish(throwing: error)
            }
        }
        output.onTermination = { _ in task.cancel() }
        return stream
    }
}

extension ClientSession {
    fileprivate func follow(_ group: DeltaLabel, key: DeltaLabel?) async throws(GoferBrokeError) -> FollowedGroup {
        try FollowedGroup.check(group)
        var message = ClientRequestMessage(.sharedWatch, group: group, key: key)
        message.marksSynced = true
        let (replica, owner) = try await self.replicate(message, named: key.map { "\(group):\($0)" } ?? "\(group)") { event, payload in
            let change = try SharedChange(event: event, payload)
            return (change.key, change.entry)
        }
        return FollowedGroup(group, replica: replica, owner: owner, logger: self.logger)
    }

    fileprivate func follow(service: String?) async throws(GoferBrokeError) -> FollowedService {
        if let service { try FollowedService.check(service) }
        let (message, name) = (ClientRequestMessage(.servicesWatch, name: service), service ?? "services")
        let (replica, owner) = try await self.replicate(message, named: name) { event, payload -> (InstanceKeyAnswer, ServiceInstance?) in
            (try Self.decode(payload), event == "set" ? (try Self.decode(payload) as InstanceAnswer).instance : nil)
        }
        return FollowedService(name, replica: replica, owner: owner, seed: .random(in: .min ... .max))
    }

    private func replicate<Key, Value>(
        _ message: ClientRequestMessage,
        named name: String,
        _ decode: @escaping @Sendable (String, [UInt8]) throws -> (Key, Value?)
    ) async throws(GoferBrokeError) -> (Replica<Key, Value>, TaskOwner) {
        let replica = Replica<Key, Value> { .nanoseconds(CoreClock.nanoseconds) }
        let close: @Sendable () -> Void = { replica.interrupt(forGood: true) }
        let task = try await self.establish("follow \(name)", atEnd: close) { link, ready in
            defer { replica.interrupt() }
            try await link.ask(message) { event, payload in
                if event == "synced" {
                    replica.complete()
                    ready()
                } else if event == "set" || event == "deleted" {
                    let (key, value) = try decode(event, payload)
                    replica.set(key, to: value)
                }
            }
        }
        return (replica, TaskOwner(task))
    }
}
