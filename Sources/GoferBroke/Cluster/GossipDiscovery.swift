// SPDX-License-Identifier: Apache-2.0
// What an application needs of a client, a node or the stand-in for unit tests.

/// Announces services, and follows services and shared values. See <doc:UsingAClient>.
///
/// Code that takes `some GossipDiscovery` runs on a ``GossipClient``, a ``GossipNode``, a simulated node and a ``FakeClient``.
public protocol GossipDiscovery: Sendable {
    /// Offers an instance until it is withdrawn. The default id is `SERVICE-PORT` or `SERVICE-ADDRESS-PORT`.
    ///
    /// For a server, use ``announcing(_:as:healthPath:localPort:logger:)``, which chooses the right moments.
    @discardableResult
    func announce(_ definition: ServiceDefinition, health: ServiceInstance.Health?) async throws(GoferBrokeError) -> Announcement

    /// Keeps a shared value in memory, so that reading it never waits or fails.
    ///
    /// With `allowStale`, it begins with what the node has, instead of waiting for the node to be synced. Such a copy is not current,
    /// and never replaces one from a synced node.
    func follow<Value: DeltaValue>(_ key: SharedKey<Value>, default standard: Value, allowStale: Bool)
        async throws(GoferBrokeError) -> FollowedValue<Value>

    /// As ``follow(_:default:allowStale:)``, for all shared values of a group.
    func follow(group: String, allowStale: Bool) async throws(GoferBrokeError) -> FollowedGroup

    /// As ``follow(_:default:allowStale:)``, for the instances of a service.
    func follow(service: String, allowStale: Bool) async throws(GoferBrokeError) -> FollowedService
}

// The attribute keeps calls on a node unambiguous, because ClusterNode has the same ones with a default timeout.
extension GossipDiscovery {
    /// Offers an instance without reporting its health.
    @discardableResult @_disfavoredOverload
    public func announce(_ definition: ServiceDefinition) async throws(GoferBrokeError) -> Announcement {
        try await self.announce(definition, health: nil)
    }

    /// Offers an instance at the node's address.
    @discardableResult
    public func announce(_ service: String, port: UInt16) async throws(GoferBrokeError) -> Announcement {
        try await self.announce(ServiceDefinition(service, port: port), health: nil)
    }

    /// Follows a shared value, beginning when the node is synced.
    @_disfavoredOverload
    public func follow<Value: DeltaValue>(_ key: SharedKey<Value>, default standard: Value) async throws(GoferBrokeError)
        -> FollowedValue<Value>
    {
        try await self.follow(key, default: standard, allowStale: false)
    }

    /// Follows the shared values of a group, beginning when the node is synced.
    @_disfavoredOverload
    public func follow(group: String) async throws(GoferBrokeError) -> FollowedGroup {
        try await self.follow(group: group, allowStale: false)
    }

    /// Follows the instances of a service, beginning when the node is synced.
    @_disfavoredOverload
    public func follow(service: String) async throws(GoferBrokeError) -> FollowedService {
        try await self.follow(service: service, allowStale: false)
    }
}
