// SPDX-License-Identifier: Apache-2.0
// The searches of Tests/Vectors/clients.json, which the clients of all languages share.

import Foundation
import GoferBroke
import Testing

@Suite struct SearchVectorTests {
    private struct Vectors: Decodable {
        let searches: [Search]
    }

    private struct Search: Decodable {
        let name: String
        let folders: [[String]]
        let wanted: String
        let found: String?
    }

    private struct Found: NodeConnection {
        let door: String
        let cluster: String
        let node: String
    }

    @Test func searchesFindTheListedNode() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../Vectors/clients.json")
        let searches = try JSONDecoder().decode(Vectors.self, from: Data(contentsOf: file)).searches
        #expect(!searches.isEmpty)
        for row in searches {
            let found = try self.search(row).map { "\($0.cluster).\($0.node)" }
            #expect(found == row.found, "\(row.name)")
        }
    }

    private func search(_ row: Search) throws -> Found? {
        let folders = try row.folders.map { _ in try TemporaryFolder() }
        defer { withExtendedLifetime(folders) {} }
        var nodes: [String: Found] = [:]
        for (folder, sockets) in zip(folders, row.folders) {
            for socket in sockets {
                let path = try folder.socket("\(socket).sock")
                let names: [String] = socket.split(separator: ".").map { String($0) }
                if names[1] != "stale" { nodes[path] = Found(door: path, cluster: names[0], node: names[1]) }
            }
        }
        let finder = DoorFinder<Found>(folders: folders.map { SocketFolder(path: $0.path) }) { (door: String) throws(GoferBrokeError) in
            guard let node = nodes[door] else {
                throw GoferBrokeError(code: .connectionRefused, operation: "connect to \(door)", reason: "connection refused")
            }
            return node
        }
        return try? finder.open(row.wanted.isEmpty ? nil : row.wanted)
    }
}
