// SPDX-License-Identifier: Apache-2.0
// Three nodes share a cache. A key is loaded once, and again after an invalidation.

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeKit
import Logging

var logger = Logger(label: "cache")
logger.logLevel = .error
var nodes: [GossipNode] = []
var caches: [ClusterCache<String>] = []
for name in ["web-1", "web-2", "web-3"] {
    let seeds = nodes.prefix(1).map { Endpoint(host: "127.0.0.1", port: $0.port) }
    let node = try GossipNode(configuration: .init(cluster: "shop", name: name, seeds: seeds), logger: logger)
    try node.start()
    try await node.waitUntilJoined()
    nodes.append(node)
    caches.append(try ClusterCache(on: node, name: "prices") { item in "\(item) costs \(Int.random(in: 1...99)) (loaded by \(name))" })
}
for node in nodes {
    for await members in node.liveMembers(matching: .tag("kit.cache.prices", "1")) where members.count == 3 { break }
}

for (node, cache) in zip(nodes, caches) {
    print("\(node.name) reads:", try await cache.value(for: "tea"))
}
print("invalidated on", try await caches[0].invalidate("tea"))
print("web-3 reads:", try await caches[2].value(for: "tea"))
print("loads in the cluster:", caches.map(\.statistics.loads).reduce(0, +))
for node in nodes.reversed() {
    await node.leave()
}
