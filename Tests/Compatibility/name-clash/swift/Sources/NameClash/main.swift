// SPDX-License-Identifier: Apache-2.0
// An application with C functions named like internal ones of the library. It must link, and the library must not call the
// application's functions in place of its own.

import Application
import GoferBroke
import Logging

func join(_ name: String, seeds: [Endpoint]) async throws -> GossipNode {
    let node = try GossipNode(configuration: .init(cluster: "name-clash", name: name, seeds: seeds), logger: Logger(label: name))
    try node.start()
    try await node.waitUntilJoined()
    return node
}

link_open()
peer_free()

// Joining opens a link, and shutting down frees a peer.
let first = try await join("first", seeds: [])
let second = try await join("second", seeds: [Endpoint(host: "127.0.0.1", port: first.port)])
await second.shutdown()
await first.shutdown()

precondition(application_call_count() == 2, "the library called the application's functions")
print("name clash ok")
