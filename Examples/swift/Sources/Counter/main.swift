// SPDX-License-Identifier: Apache-2.0
// A sharded counter: Counter FOLDER PORT [SEED-PORT...]. It counts each line of its input, and leaves at the end of the input.

import Foundation
import GoferBroke
import GoferBrokeKit

/// The counts of this node's shards. A folder that all nodes share stands in for a database, and has them between owners.
actor Counts {
    var shards: [Int: [String: Int]] = [:]
    func add(_ amount: Int, to key: String, in shard: Int) -> Int {
        self.shards[shard, default: [:]][key, default: 0] += amount
        return self.shards[shard]?[key] ?? 0
    }

    func apply(_ change: ShardChange) throws {
        func file(_ shard: Int) -> URL { URL(filePath: "\(CommandLine.arguments[1])/\(shard).json") }
        for shard in change.lost where !change.takenOver.contains(shard) {
            try JSONEncoder().encode(self.shards[shard] ?? [:]).write(to: file(shard), options: .atomic)
        }
        for shard in change.lost { self.shards[shard] = nil }
        for shard in change.gained where FileManager.default.fileExists(atPath: file(shard).path) {
            self.shards[shard] = try JSONDecoder().decode([String: Int].self, from: Data(contentsOf: file(shard)))
        }
    }
}

let all = CommandLine.arguments.dropFirst(2).compactMap { UInt16($0) }.map { Endpoint(host: "127.0.0.1", port: $0) }
guard let own = all.first else { throw GoferBrokeError(code: .invalidArgument, operation: "", reason: "give FOLDER and PORT") }
let configuration = GossipNode.Configuration(cluster: "counter", name: "n\(own.port)", listen: own, seeds: Array(all.dropFirst()))
let node = try GossipNode(configuration: configuration, logger: .init(label: "counter"))
try node.start()
let (shards, counts, add) = (try Shards(on: node, options: .init(count: 32)), Counts(), RequestKey<Int, Int>("add"))
try shards.serve(add) { [shards, counts] key, amount in await counts.add(amount, to: key, in: shards.shard(of: key)) }
Task.detached { [shards, counts] in for try await change in shards.changes { try await counts.apply(change) } }
while let key = readLine() {
    let count = try await shards.request(add, key: key, 1, timeout: .seconds(30))
    try FileHandle.standardOutput.write(contentsOf: Data("\(key) \(count)\n".utf8))
}
await node.leave()
