// SPDX-License-Identifier: Apache-2.0
// The waits for members in a service that is shut down.

import GoferBroke
import GoferBrokeConfiguration
import ServiceLifecycle
import Testing

@Suite(.hangLimit) struct GracefulWaitTests {
    struct Body: Service {
        let body: @Sendable () async throws -> Void
        func run() async throws { try await self.body() }
    }

    enum Wait: CaseIterable {
        case sync, shortSync, joined, join, members, flag, clientSync, clientFlag
    }

    /// Without the shutdown, each of these would time out or last for ever.
    @Test(arguments: Wait.allCases) func aWaitEndsWithoutFailingTheGroup(wait: Wait) async throws {
        let cluster = Unique.name("graceful")
        let reserved = try ReservedPort()
        defer { withExtendedLifetime(reserved) {} }
        let seed = reserved.endpoint
        let node = try GossipNode(configuration: .init(cluster: cluster, name: "a", seeds: [seed]), logger: quietLogger())
        let hour = Duration.seconds(3_600)
        let client = try GossipClient(configuration: .init(node: cluster, timeout: hour), logger: quietLogger())
        let flag = SharedKey<Bool>("flags", "sale")
        let service = Body {
            switch wait {
            case .sync: try await node.waitUntilSynced(timeout: hour)
            case .shortSync:
                try await gracefulShutdown()
                try await node.waitUntilSynced(timeout: .milliseconds(10))
            case .joined: try await node.waitUntilJoined()
            case .join: _ = try await node.join([seed], timeout: hour)
            case .members: try await node.waitForMembers(atLeast: 2)
            case .flag:
                let followed = try await node.follow(flag, default: true, timeout: hour)
                #expect(followed.value)
            case .clientSync: try await client.waitUntilSynced(timeout: hour)
            case .clientFlag:
                let followed = try await client.follow(flag, default: true)
                #expect(followed.value)
            }
        }
        let group = ServiceGroup(services: [node, client, service], logger: quietLogger())
        async let running: Void = group.run()
        await group.triggerGracefulShutdown()
        try await running
    }
}
