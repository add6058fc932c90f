// SPDX-License-Identifier: Apache-2.0
// Decides when this node may start a shard. It does no I/O.
//
// A node first claims a shard and then asks every live member for its claims. It starts when fewer than `replicas` others claim the
// shard and, if it is to be the primary, no other claims that role. A claim lasts until the release, so among nodes that compete, the
// last one to claim sees all the others. Nodes whose tables differ wait for each other until the tables agree.
//
// An answer counts only if both nodes know the same live members. Otherwise two nodes that join at once could miss each other.

internal import GoferBroke

struct ShardHandoff {
    /// One process of a member.
    struct Peer: Hashable, Sendable {
        private let bytes: [UInt8]
        let generation: UInt64

        init(_ name: String, _ generation: UInt64) {
            (self.bytes, self.generation) = (Array(name.utf8), generation)
        }

        var name: String { String(decoding: self.bytes, as: UTF8.self) }
    }

    struct Round: Sendable {
        let number: UInt64
        let start: Duration
        let view: UInt64
        var requests: [(peer: Peer, message: ShardMessage)] = []
    }

    private struct Record {
        /// The round of the last answer that counted.
        var round: UInt64 = 0
        var claims: ShardMessage?
        var isRetired = false
        /// Set if it has returned from the dead and must learn of the grants after this round.
        var absentAfter: UInt64?
        /// Its settings, if they differ from this node's.
        var mismatch: String?
    }

    private static let absentCountMax = 4_096

    var ledger: ShardLedger
    /// The other live members.
    private(set) var peers: [Peer] = []
    private let options: Shards.Options
    private var records: [Peer: Record] = [:]
    /// Members that were declared dead, oldest first, with the round at that time.
    private var absent: [(peer: Peer, round: UInt64)] = []
    private var view: UInt64 = 0
    private var isMember = false

    init(options: Shards.Options) {
        self.options = options
        self.ledger = ShardLedger(count: options.count)
    }

    /// The live members whose settings differ, for people.
    var mismatches: [String] {
        self.peers.compactMap { peer in self.records[peer]?.mismatch.map { "\(peer.name) has \($0)" } }
    }

    func message(_ kind: ShardMessage.Kind, levels: [ShardLevel] = []) -> ShardMessage {
        ShardMessage(kind, count: self.options.count, replicas: self.options.replicas, view: self.view, levels: levels)
    }

    /// Takes all known members, including this node and those that died or left.
    mutating func observe(_ members: [Member]) {
        let live = members.filter(MemberFilter.live.matches)
        let peers = live.filter { !$0.isSelf }.map { Peer($0.name, $0.generation) }
        self.isMember = peers.count < live.count
        self.view = Self.hash(live)
        guard peers != self.peers else { return }
        let present = Set(peers)
        let left = Set(members.filter { $0.status == .left }.map { Peer($0.name, $0.generation) })
        for peer in self.peers where !present.contains(peer) {
            let record = self.records.removeValue(forKey: peer)
            if !left.contains(peer) {
                self.absent.append((peer, record?.absentAfter ?? self.ledger.round))
            } else if record?.isRetired == false, let claims = record?.claims {
                for shard in self.ledger.waiting where claims.level(of: shard) != .unowned {
                    self.ledger.noteAbandoned(shard, by: peer.name)
                }
            }
        }
        for peer in peers where self.records[peer] == nil {
            self.records[peer] = Record(absentAfter: self.absent.first { $0.peer == peer }?.round)
        }
        self.absent = self.absent.filter { !present.contains($0.peer) }.suffix(Self.absentCountMax)
        self.peers = peers
    }

    /// Handles a request, and returns the answer.
    mutating func answer(_ request: ShardMessage?, from peer: Peer, now: Duration) -> ShardMessage {
        if let request, self.checkSettings(request, of: peer) {
            if request.kind == .retired { self.records[peer]?.isRetired = true }
            for shard in self.ledger.entries.indices where request.kind == .takenOver && request.level(of: shard) != .unowned {
                self.ledger.revoke(shard, now: now)
            }
        }
        return self.message(.claims, levels: self.ledger.claims)
    }

    /// The requests to send now, or nil if there is nothing to do. The first round asks everybody, to compare the settings.
    mutating func beginRound(now: Duration) -> Round? {
        let waiting = self.ledger.waiting
        let needed = Set(waiting.flatMap { self.obstacles(to: $0) })
        var round = Round(number: self.ledger.round + 1, start: now, view: self.view)
        for peer in self.peers {
            if let absentAfter = self.records[peer]?.absentAfter {
                let levels = self.ledger.entries.map { $0.grantRound > absentAfter ? ShardLevel.replica : .unowned }
                round.requests.append((peer, self.message(.takenOver, levels: levels)))
            } else if round.number == 1 || needed.contains(peer) {
                round.requests.append((peer, self.message(.ask)))
            }
        }
        guard !waiting.isEmpty || !round.requests.isEmpty else { return nil }
        self.ledger.round = round.number
        return round
    }

    /// Takes an answer. It is nil if the member does not run these shards.
    mutating func record(_ answer: ShardMessage?, to request: ShardMessage.Kind, from peer: Peer, in round: Round) {
        if request == .takenOver { self.records[peer]?.absentAfter = nil }
        // With other settings, shard numbers mean something else.
        let claims = answer.flatMap { self.checkSettings($0, of: peer) ? $0 : nil }
        if let claims, claims.view != round.view { return }
        self.records[peer]?.round = round.number
        self.records[peer]?.claims = claims
    }

    /// Grants the shards that are free or overdue. Returns those that were not released, and the members that did not release them.
    mutating func endRound(_ round: Round) -> (shards: [Int], members: [String]) {
        var (shards, members) = ([Int](), Set<String>())
        for shard in self.ledger.waiting where self.isMember {
            guard let wait = self.ledger.entries[shard].wait, wait.round < round.number else { continue }
            let obstacles = self.obstacles(to: shard)
            // The round's start counts, so that a process that was paused asks once more before it gives up.
            guard obstacles.isEmpty || round.start - wait.since >= self.options.handoffTimeout else { continue }
            let late = obstacles.map(\.name) + wait.abandonedBy
            self.ledger.grant(shard, isForced: !late.isEmpty)
            if !late.isEmpty { shards.append(shard) }
            members.formUnion(late)
        }
        return (shards, members.sorted())
    }

    /// The members that have not answered since the claim, or whose claims leave no room.
    private func obstacles(to shard: Int) -> [Peer] {
        let entry = self.ledger.entries[shard]
        guard let wait = entry.wait else { return [] }
        var (unknown, owners, primaries) = ([Peer](), [Peer](), [Peer]())
        for peer in self.peers {
            guard let record = self.records[peer], !record.isRetired else { continue }
            guard record.round > wait.round else {
                unknown.append(peer)
                continue
            }
            let level = record.claims?.level(of: shard) ?? .unowned
            if level != .unowned { owners.append(peer) }
            if level == .primary { primaries.append(peer) }
        }
        if entry.granted == .unowned, owners.count >= self.options.replicas { return unknown + owners }
        return entry.wanted == .primary ? unknown + primaries : unknown
    }

    private mutating func checkSettings(_ message: ShardMessage, of peer: Peer) -> Bool {
        let isSame = message.count == self.options.count && message.replicas == self.options.replicas
        self.records[peer]?.mismatch = isSame ? nil : "count \(message.count) and replicas \(message.replicas)"
        return isSame
    }

    /// FNV-1a over each member's name, a zero byte and its generation, lowest byte first.
    private static func hash(_ members: [Member]) -> UInt64 {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        func add(_ byte: UInt8) { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
        for member in members {
            for byte in member.name.utf8 { add(byte) }
            add(0)
            for index in 0..<8 { add(UInt8(truncatingIfNeeded: member.generation >> (index * 8))) }
        }
        return hash
    }
}
