// SPDX-License-Identifier: Apache-2.0
// Publishes a file on one node. A second node fetches it, and a third gets it after the first has left.

import Foundation
import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeKit
import Logging

let folder = FileManager.default.temporaryDirectory.path + "/files-\(UUID())"
try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
var logger = Logger(label: "files")
logger.logLevel = .error
var nodes: [GossipNode] = []
var stores: [FileStore] = []
for name in ["build", "web-1", "web-2"] {
    let seeds = nodes.prefix(1).map { Endpoint(host: "127.0.0.1", port: $0.port) }
    let listen = Endpoint(host: "127.0.0.1", port: 0)
    let node = try GossipNode(configuration: .init(cluster: "shop", name: name, listen: listen, seeds: seeds), logger: logger)
    stores.append(try FileStore(on: node, directory: "\(folder)/\(name)"))
    try node.start()
    try await node.waitUntilJoined()
    nodes.append(node)
}

let file = try await stores[0].put("model", bytes: [UInt8](repeating: 42, count: 2_000_000))
print("build published \(file.name): \(file.size) bytes, id \(file.id.prefix(12))")
print("web-1 fetched it; the holders are", try await stores[1].fetch("model").holders)
while stores[2].file(named: "model")?.holders.contains("web-1") != true { try await Task.sleep(for: .milliseconds(10)) }
await nodes[0].leave()
try await stores[2].get("model", to: "\(folder)/model.bin")
print("build has left, and web-2 got \(stores[2].statistics.bytesReceived) bytes from web-1")
await nodes[2].leave()
await nodes[1].leave()
try FileManager.default.removeItem(atPath: folder)
