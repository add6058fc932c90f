// SPDX-License-Identifier: Apache-2.0
// A member of the cluster "shop" in ten lines: TenLines [NAME [SEED…]]

import GoferBroke
import Logging
import ServiceLifecycle

extension DeltaKey where Value == Int {
    static var visitors: Self { .init("shop", "visitors") }
}

@main struct TenLines {
    static func main() async throws {
        let logger = Logger(label: "ten-lines")
        let name = CommandLine.arguments.dropFirst().first ?? "web-1"
        let seeds = CommandLine.arguments.dropFirst(2).compactMap { Endpoint($0) }
        let node = try GossipNode(configuration: .init(cluster: "shop", name: name, seeds: seeds), logger: logger)
        let group = ServiceGroupConfiguration(
            // By default a group throws when a service ends, as the node does after leave().
            services: [.init(service: node, successTerminationBehavior: .gracefullyShutdownGroup)],
            gracefulShutdownSignals: [.sigterm, .sigint],
            logger: logger
        )
        async let life: Void = ServiceGroup(configuration: group).run()
        try await node.set(.visitors, to: 1)
        for await change in node.changes(of: .visitors) {
            logger.info("\(change.owner) has \(change.value.map(String.init) ?? "no") visitors")
        }
        try await life
    }
}
