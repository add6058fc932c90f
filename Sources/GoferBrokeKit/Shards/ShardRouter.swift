// SPDX-License-Identifier: Apache-2.0
// Where requests by key go, and those that wait for an owner. It does no I/O.
//
// Requests wait at the caller. At the new owner they would use up its budget for calls, which the handoff itself needs.

internal import GoferBroke

struct ShardRouter {
    typealias Gate = NodePromise<Void>

    /// For each shard, its primary in the table, if that member is live. Empty until the node is synced.
    var routes: [String?] = []
    private(set) var waitingCount = 0
    /// The shards that have refused a request, or have no owner, for as long as requests wait for them.
    private var gates: [Int: (gate: Gate, count: Int)] = [:]
    /// The members that are being asked which shards are ready.
    private var probed: Set<String> = []

    var hasGates: Bool { !self.gates.isEmpty }

    func owner(of shard: Int) -> String? {
        self.routes.indices.contains(shard) ? self.routes[shard] : nil
    }

    /// The member to ask now. Nil if the request must wait.
    func route(to shard: Int) -> String? {
        self.gates[shard] == nil ? self.owner(of: shard) : nil
    }

    /// Returns false if `limit` requests already wait.
    mutating func beginWaiting(limit: Int) -> Bool {
        guard self.waitingCount < limit else { return false }
        self.waitingCount += 1
        return true
    }

    mutating func endWaiting() {
        self.waitingCount -= 1
    }

    mutating func enterGate(of shard: Int) -> Gate {
        let (gate, count) = self.gates[shard] ?? (Gate(), 0)
        self.gates[shard] = (gate, count + 1)
        return gate
    }

    mutating func leave(_ gate: Gate, of shard: Int) {
        guard let (present, count) = self.gates[shard], present === gate else { return }
        self.gates[shard] = count > 1 ? (gate, count - 1) : nil
    }

    /// The owners for which requests wait, except those that are being asked.
    mutating func beginProbes() -> [String] {
        let owners = Set(self.gates.keys.compactMap(self.owner)).subtracting(self.probed)
        self.probed.formUnion(owners)
        return owners.sorted()
    }

    /// Returns the gates to open.
    mutating func endProbe(of member: String, ready: [Int]) -> [Gate] {
        self.probed.remove(member)
        return ready.compactMap { self.owner(of: $0) == member ? self.gates.removeValue(forKey: $0)?.gate : nil }
    }

    mutating func openAll() -> [Gate] {
        defer { self.gates = [:] }
        return self.gates.sorted { $0.key < $1.key }.map(\.value.gate)
    }
}
