// SPDX-License-Identifier: Apache-2.0
// Spreads eight shards over two nodes. One of them leaves and hands its shards over.

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeKit
import Logging

var logger = Logger(label: "shards")
logger.logLevel = .error
var nodes: [(node: GossipNode, shards: Shards, work: Task<Void, any Error>)] = []
for name in ["web-1", "web-2"] {
    let seeds = nodes.map { Endpoint(host: "127.0.0.1", port: $0.node.port) }
    let listen = Endpoint(host: "127.0.0.1", port: 0)
    let node = try GossipNode(configuration: .init(cluster: "shop", name: name, listen: listen, seeds: seeds), logger: logger)
    try node.start()
    try await node.waitUntilJoined()
    let shards = try Shards(on: node, options: .init(count: 8))
    let work = Task {
        // Lost shards are released when the loop asks for the next change, so stop them inside its body.
        for try await change in shards.changes {
            print(change.lost.isEmpty ? "\(name) starts \(change.gained)" : "\(name) stops \(change.lost)")
        }
    }
    nodes.append((node, shards, work))
}
while let (node, shards, work) = nodes.last {
    // Wait until every shard has an active owner.
    while !(0..<8).allSatisfy({ shard in nodes.contains { $0.shards.role(in: shard) != nil } }) {
        try await Task.sleep(for: .milliseconds(50))
    }
    print("cart-42 is in shard \(shards.shard(of: "cart-42")) on \(shards.owners(of: "cart-42")); \(node.name) leaves")
    await node.leave()  // It releases its shards first.
    try await work.value
    nodes.removeLast()
}
