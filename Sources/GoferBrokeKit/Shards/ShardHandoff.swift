// SPDX-License-Identifier: Apache-2.0
// Decides when this node may start a shard, and with which epoch. It does no I/O.
//
// A node first claims a shard and then asks every live member for its claims. It may start when fewer than `replicas` others claim the
// shard and, if it is to be the primary, no other claims that role. A claim lasts until the release, so among nodes that compete, the
// last one to claim sees all the others. Nodes whose tables differ wait for each other until the tables agree.
//
// An answer counts only if both nodes know the same live members. Otherwise two nodes that join at once could miss each other.
//
// Before it starts, the node announces the epoch, so that the epoch outlives it. Members exchange the latest epoch of every shard with
// each member that is new or has returned. That is how an owner learns of a takeover whose interim owner has gone.

internal import GoferBroke

struct ShardHandoff {
    /// One process of a member.
    struct Peer: Hashable, Sendable {
        private let bytes: [UInt8]
        let generation: UInt64

        init(_ name: String, _ generation: UInt64) {
            (self.bytes, self.generation) = (Array(name.utf8), generation)
        }

        init(_ member: Member) {
            self.init(member.name, member.generation)
        }

        var name: String { String(decoding: self.bytes, as: UTF8.self) }
    }

    typealias Request = (peer: Peer, message: ShardMessage)

    struct Round: Sendable {
        let number: UInt64
        let start: Duration
        let view: UInt64
        var requests: [Request] = []
    }

    /// Shards that this node starts once it has announced them.
    struct Start: Sendable {
        let epoch: UInt64
        /// With each, the members that have not released it.
        var shards: [(shard: Int, wait: ShardLedger.Wait, unreleasedBy: [String])]
        var requests: [Request]
    }

    private struct Record {
        /// The round of the last answer that counted.
        var round: UInt64 = 0
        var claims: ShardMessage?
        /// What it may hold, by its last answer and the starts since then. Nil until it has answered.
        var holds: Set<Int>?
        var tag: ShardTag?
        /// Its settings, if it has sent a message of version 1. Such a member has no tag.
        var legacy: ShardTag?
        /// Set if it has returned from the dead and must learn of the ownerships after this round.
        var absentAfter: UInt64?
        /// It must get the history. It also does while it is not known whether it runs these shards.
        var needsGreeting = false
        var isRetired = false

        var settings: ShardTag? { self.tag ?? self.legacy }
    }

    private static let absentCountMax = 4_096
    private static let unlistedCountMax = 64
    /// How long a start waits for a member that has sent its shards but is not listed as live. It may have crashed since.
    private static let unlistedTime = Duration.seconds(10)
    /// The lowest bits of an epoch come from the owner's name, so that the two sides of a partition rarely choose the same one.
    private static let ownerBits: UInt64 = 10

    var ledger: ShardLedger
    /// The other live members.
    private(set) var peers: [Peer] = []
    /// False while a cluster that already runs these shards may not have found this node yet. Nothing is started until then.
    var isEstablished = false
    /// This node has no tag, so the others must treat it like a member of release 0.2.
    var speaksVersion1 = false
    /// The history does not fit in a message.
    var omitsHistory = false
    private let options: Shards.Options
    private let tagKey: String
    private let ownerMark: UInt64
    private var records: [Peer: Record] = [:]
    /// Members that were declared dead, oldest first, with the round at that time.
    private var absent: [(peer: Peer, round: UInt64)] = []
    /// Members that have shards and are not listed as live. After a partition, a member's greeting can arrive before its record.
    private var unlisted: [(peer: Peer, time: Duration)] = []
    /// By shard, a greater epoch that this node found while it held the shard, until that epoch's owner has been told. The history cannot
    /// tell that owner, because it keeps only the greater epoch.
    private var rivals: [Int: UInt64] = [:]
    /// By shard, the members that left without releasing it.
    private var abandoned: [Int: (names: [String], time: Duration)] = [:]
    /// After a pause of this process, the members that would know of a takeover, until one has answered a later round.
    /// With them, the shards that it held during the pause. It may finish their release before it learns of another owner.
    private var witnesses: (peers: Set<Peer>, round: UInt64, held: Set<Int>)?
    private var greatestEpoch: UInt64 = 0
    private var view: UInt64 = 0
    private var isMember = false

    init(options: Shards.Options, node: String) {
        self.options = options
        self.tagKey = ShardTag.key(for: options.name)
        self.ownerMark = Self.mark(of: node)
        self.ledger = ShardLedger(count: options.count)
    }

    /// The live members whose settings differ.
    var mismatches: [(peer: Peer, tag: ShardTag)] {
        self.peers.compactMap { peer in self.records[peer]?.settings.flatMap { self.isSame($0.count, $0.replicas) ? nil : (peer, $0) } }
    }

    /// The members of release 0.2 that run these shards. They give shards to every member that the filter selects.
    var legacyPeers: [Peer] {
        self.peers.filter { self.records[$0]?.legacy.map { self.isSame($0.count, $0.replicas) } == true }
    }

    /// Whether this process was paused, and has not yet learnt what happened meanwhile.
    var isInDoubt: Bool { self.witnesses != nil }

    func message(_ kind: ShardMessage.Kind, levels: [ShardLevel] = [], withHistory: Bool = false) -> ShardMessage {
        var message = ShardMessage(kind, count: self.options.count, replicas: self.options.replicas, view: self.view, levels: levels)
        guard !self.speaksVersion1 else { return message }
        (message.epoch, message.isEstablished) = (self.greatestEpoch, self.isEstablished)
        if withHistory, !self.omitsHistory { message.history = self.ledger.entries.map(\.knownEpoch) }
        return message
    }

    /// Says that everything is released, where the deletion of the tag cannot. The receivers then ignore this process for good.
    var farewells: [Request] {
        (self.speaksVersion1 ? self.peers : self.legacyPeers).map { ($0, self.message(.retired)) }
    }

    // MARK: Members

    /// Takes all known members, including this node and those that died or left.
    mutating func observe(_ members: [Member], now: Duration) {
        let live = members.filter(MemberFilter.live.matches)
        let peers = live.filter { !$0.isSelf }.map(Peer.init)
        self.isMember = peers.count < live.count
        self.view = fnv1a(
            live.flatMap { member in member.name.utf8 + [0] + (0..<8).map { UInt8(truncatingIfNeeded: member.generation >> ($0 * 8)) } }
        )
        // A generation is a start time, so epochs keep growing when all members restart and forget them.
        let generation = live.map(\.generation).max() ?? 0
        self.greatestEpoch = max(self.greatestEpoch, min(generation, 1 << 52) << Self.ownerBits)
        if peers != self.peers { self.replacePeers(with: peers, members, now: now) }
        self.unlisted.removeAll { peer, time in
            let hasEnded = members.contains {
                $0.name == peer.name && ($0.generation > peer.generation || (Peer($0) == peer && $0.status == .left))
            }
            return hasEnded || self.records[peer] != nil || now - time >= Self.unlistedTime
        }
        for member in live where !member.isSelf {
            let (peer, tag) = (Peer(member), ShardTag(of: member, key: self.tagKey))
            if tag != nil, self.records[peer]?.tag == nil { self.records[peer]?.needsGreeting = true }
            self.records[peer]?.tag = tag
        }
    }

    private mutating func replacePeers(with peers: [Peer], _ members: [Member], now: Duration) {
        let present = Set(peers)
        let left = Dictionary(members.filter { $0.status == .left }.map { (Peer($0), $0) }) { first, _ in first }
        for peer in self.peers where !present.contains(peer) {
            guard let record = self.records.removeValue(forKey: peer) else { continue }
            if let member = left[peer] {
                // A member deletes its tag after the release, and that travels ahead of its leave.
                if member.tags[self.tagKey] != nil { self.abandon(record.holds, of: peer, now: now) }
                if record.legacy != nil, !record.isRetired { self.abandon(record.holds ?? [], of: peer, now: now) }
            } else {
                self.absent.append((peer, record.absentAfter ?? self.ledger.round))
            }
        }
        for peer in peers where self.records[peer] == nil {
            let absentAfter = self.absent.first { $0.peer == peer }?.round
            self.records[peer] = Record(absentAfter: absentAfter, needsGreeting: absentAfter != nil || self.ledger.round == 0)
        }
        self.absent = self.absent.filter { !present.contains($0.peer) }.suffix(Self.absentCountMax)
        self.peers = peers
        if self.witnesses?.peers.isDisjoint(with: present) == true {
            self.witnesses = nil
            for shard in self.ledger.entries.indices { self.ledger.revoke(shard, now: now) }
        }
    }

    /// Nil stands for unknown shards, so any may be among them.
    private mutating func abandon(_ shards: Set<Int>?, of peer: Peer, now: Duration) {
        for shard in shards ?? Set(self.ledger.entries.indices) {
            self.abandoned[shard] = (Array(self.abandoners(of: shard, now: now).suffix(15)) + [peer.name], now)
        }
    }

    private func abandoners(of shard: Int, now: Duration) -> [String] {
        self.abandoned[shard].flatMap { now - $0.time < self.options.handoffTimeout ? $0.names : nil } ?? []
    }

    /// This process was paused for so long that the others may have declared it dead.
    mutating func notePause(now: Duration) {
        self.ledger.restartWaits(now: now)
        let peers = self.peers.filter { self.records[$0]?.settings != nil }
        guard !peers.isEmpty else { return }
        let held = Set(self.ledger.entries.indices.filter { self.ledger.entries[$0].held != .unowned })
        self.witnesses = (self.witnesses?.peers ?? Set(peers), self.ledger.round, held.union(self.witnesses?.held ?? []))
        for peer in peers { self.records[peer]?.needsGreeting = true }
    }

    // MARK: Messages

    /// Handles a request, and returns the answer.
    mutating func answer(_ request: ShardMessage?, from peer: Peer, now: Duration) -> ShardMessage {
        if self.records[peer] == nil, request?.hasShards == true {
            self.unlisted = self.unlisted.filter { $0.peer != peer }.suffix(Self.unlistedCountMax - 1) + [(peer, now)]
        }
        guard let request, self.take(request, from: peer, now: now) else {
            // With other settings, its shards may have any keys.
            for shard in self.ledger.entries.indices where request?.kind == .takenOver && request?.hasShards == true {
                self.ledger.revoke(shard, now: now)
            }
            return self.message(.claims, levels: self.ledger.claims)
        }
        switch request.kind {
        case .retired: self.records[peer]?.isRetired = true
        case .takenOver: for shard in request.shards { self.ledger.revoke(shard, now: now) }
        case .starting: self.noteStart(request, by: peer, now: now)
        case .ready:
            return self.message(.claims, levels: self.ledger.entries.map { $0.takesRequests && !self.isInDoubt ? .primary : .unowned })
        case .ask, .claims: break
        }
        return self.message(.claims, levels: self.ledger.claims, withHistory: request.history != nil)
    }

    /// Takes what every message has. Returns false if the sender's settings differ, so that its shard numbers mean something else.
    private mutating func take(_ message: ShardMessage, from peer: Peer, now: Duration) -> Bool {
        let legacy = message.epoch == nil ? ShardTag(count: message.count, replicas: message.replicas, state: .serving) : nil
        self.records[peer]?.legacy = legacy
        self.greatestEpoch = max(self.greatestEpoch, min(message.epoch ?? 0, 1 << 62))
        self.isEstablished = self.isEstablished || message.isEstablished || (legacy != nil && message.hasShards)
        guard self.isSame(message.count, message.replicas) else { return false }
        guard let history = message.history else { return true }
        // A further owner is no takeover if it announces itself, but another member's history can arrive before that announcement.
        let owners = self.options.replicas == 1 || self.isInDoubt ? [] : self.peers.filter { self.records[$0]?.absentAfter == nil }
        for (shard, epoch) in history.enumerated() where self.options.replicas == 1 && epoch > self.ledger.entries[shard].knownEpoch {
            let wasHeld = self.ledger.entries[shard].held != .unowned || self.witnesses?.held.contains(shard) == true
            if wasHeld || self.rivals[shard] != nil { self.rivals[shard] = epoch }
        }
        self.ledger.merge(history, now: now) { epoch in owners.contains { Self.isEpoch(epoch, of: $0) } }
        return true
    }

    private func isRival(_ peer: Peer, for shard: Int) -> Bool {
        self.rivals[shard].map { Self.isEpoch($0, of: peer) } == true
    }

    private mutating func noteStart(_ message: ShardMessage, by peer: Peer, now: Duration) {
        let shards = message.shards
        for shard in shards {
            let entry = self.ledger.entries[shard]
            self.ledger.note(message.epoch ?? 0, of: shard)
            if self.isRival(peer, for: shard) { self.rivals[shard] = nil }
            let isActive = max(entry.held, entry.granted) != .unowned && (message.epoch ?? 0) > entry.grantedEpoch
            if isActive, self.options.replicas == 1 { self.ledger.revoke(shard, now: now) }
        }
        self.noteNewOwner(of: shards)
        self.records[peer]?.holds?.formUnion(shards)
        // The sender may have left out a member that this node knows.
        for other in self.peers where message.view != self.view && self.records[other]?.tag != nil {
            self.records[other]?.needsGreeting = true
        }
    }

    private mutating func noteNewOwner(of shards: [Int]) {
        guard self.options.replicas == 1 else { return }
        for shard in shards { self.abandoned[shard] = nil }
        for peer in self.peers { self.records[peer]?.holds?.subtract(shards) }
    }

    // MARK: Rounds

    /// The requests to send now, or nil if there is nothing to do. The first round asks everybody, to find members without a tag.
    mutating func beginRound(now: Duration) -> Round? {
        let waiting = self.ledger.waiting
        let needed = Set(waiting.flatMap { self.obstacles(to: $0) })
        let rivalEpochs = Set(self.rivals.values)
        var round = Round(number: self.ledger.round + 1, start: now, view: self.view)
        for peer in self.peers {
            guard let record = self.records[peer] else { continue }
            if record.needsGreeting || rivalEpochs.contains(where: { Self.isEpoch($0, of: peer) }) {
                round.requests.append((peer, self.greeting(for: peer, record)))
            } else if needed.contains(peer) {
                round.requests.append((peer, self.message(.ask)))
            }
        }
        guard !waiting.isEmpty || !round.requests.isEmpty else { return nil }
        // A reason to greet that arises during the round must not be lost with its answer.
        for peer in self.peers { self.records[peer]?.needsGreeting = false }
        self.ledger.round = round.number
        return round
    }

    private func greeting(for peer: Peer, _ record: Record) -> ShardMessage {
        let isExclusive = self.options.replicas == 1
        let levels = self.ledger.entries.enumerated().map { shard, entry -> ShardLevel in
            if isExclusive, entry.held != .unowned || self.isRival(peer, for: shard) { return .replica }
            guard let absentAfter = record.absentAfter else { return .unowned }
            return entry.grantRound > absentAfter || (isExclusive && entry.releaseRound > absentAfter) ? .replica : .unowned
        }
        return self.message(.takenOver, levels: levels, withHistory: record.tag != nil)
    }

    func runsShards(_ peer: Peer) -> Bool { self.records[peer]?.settings != nil }

    /// A request had no answer, so the member may lack what it said.
    mutating func recordFailure(of request: Request) {
        guard request.message.kind == .takenOver || request.message.kind == .starting else { return }
        self.records[request.peer]?.needsGreeting = true
    }

    /// Takes an answer. It is nil if the member does not run these shards, or has stopped answering because it leaves.
    mutating func record(_ answer: ShardMessage?, to request: Request, in round: Round, now: Duration) {
        let peer = request.peer
        guard let record = self.records[peer] else { return }
        if request.message.kind == .takenOver { self.records[peer]?.absentAfter = nil }
        // The answer may reveal a rival that this very greeting has told.
        defer {
            for shard in request.message.shards where request.message.kind == .takenOver && self.isRival(peer, for: shard) {
                self.rivals[shard] = nil
            }
        }
        guard let answer else {
            // A member that still has its tag has not released everything. It delays a start until it has left.
            guard record.tag == nil else { return }
            if record.legacy != nil, !record.isRetired { self.abandon(record.holds ?? [], of: peer, now: now) }
            self.records[peer] = Record(round: round.number, holds: [])
            if self.witnesses?.peers.contains(peer) == true { self.witnesses = nil }
            return
        }
        if self.take(answer, from: peer, now: now) { self.records[peer]?.holds = Set(answer.shards) }
        if let witnesses = self.witnesses, witnesses.peers.contains(peer), round.number > witnesses.round { self.witnesses = nil }
        // Without the member's history, an old epoch that arrives later would look like a takeover.
        guard answer.view == round.view, !record.needsGreeting else { return }
        self.records[peer]?.round = round.number
        self.records[peer]?.claims = answer
    }

    /// Chooses an epoch for the shards that are free or overdue. Nil if there are none.
    mutating func endRound(_ round: Round, now: Duration) -> Start? {
        guard self.isMember else { return nil }
        let epoch = ((self.greatestEpoch >> Self.ownerBits) + 1) << Self.ownerBits | self.ownerMark
        var start = Start(epoch: epoch, shards: [], requests: [])
        var levels = [ShardLevel](repeating: .unowned, count: self.options.count)
        for shard in self.ledger.waiting {
            guard let wait = self.ledger.entries[shard].wait, wait.round < round.number else { continue }
            let obstacles = self.obstacles(to: shard)
            // The round's start counts, so that a process that was paused asks once more before it gives up.
            guard obstacles.isEmpty || round.start - wait.since >= self.options.handoffTimeout else { continue }
            start.shards.append((shard, wait, obstacles.map(\.name) + self.abandoners(of: shard, now: now)))
            levels[shard] = self.ledger.entries[shard].wanted
            self.ledger.note(epoch, of: shard)
        }
        guard !start.shards.isEmpty else { return nil }
        self.greatestEpoch = epoch
        let message = self.message(.starting, levels: levels)
        start.requests = self.peers.filter { self.records[$0]?.tag != nil && !self.speaksVersion1 }.map { ($0, message) }
        return start
    }

    /// Grants the announced shards, unless something has changed for them. Returns those that were not released, and by whom.
    mutating func finish(_ start: Start, now: Duration) -> (shards: [Int], members: [String]) {
        var (granted, late, members) = ([Int](), [Int](), Set<String>())
        for (shard, wait, unreleasedBy) in start.shards where self.ledger.entries[shard].wait == wait {
            // A member that has appeared meanwhile must be asked first.
            guard self.isMember, !unreleasedBy.isEmpty || self.obstacles(to: shard).isEmpty else { continue }
            guard self.ledger.entries[shard].knownEpoch == start.epoch else { continue }
            self.ledger.grant(shard, epoch: start.epoch, isForced: !unreleasedBy.isEmpty)
            self.abandoned[shard] = nil
            granted.append(shard)
            if !unreleasedBy.isEmpty { late.append(shard) }
            members.formUnion(unreleasedBy)
        }
        self.noteNewOwner(of: granted)
        return (late, members.sorted())
    }

    /// The members that have not answered since the claim, or whose claims leave no room.
    private func obstacles(to shard: Int) -> [Peer] {
        let entry = self.ledger.entries[shard]
        guard let wait = entry.wait else { return [] }
        var (unknown, owners, primaries) = (self.unlisted.map(\.peer), [Peer](), [Peer]())
        for peer in self.peers {
            guard let record = self.records[peer] else { continue }
            guard record.round > wait.round else {
                unknown.append(peer)
                continue
            }
            guard let claims = record.claims else { continue }
            guard self.isSame(claims.count, claims.replicas) else {
                if claims.hasShards { unknown.append(peer) }
                continue
            }
            if claims.level(of: shard) != .unowned { owners.append(peer) }
            if claims.level(of: shard) == .primary { primaries.append(peer) }
        }
        if entry.granted == .unowned, owners.count >= self.options.replicas { return unknown + owners }
        return entry.wanted == .primary ? unknown + primaries : unknown
    }

    private static func isEpoch(_ epoch: UInt64, of peer: Peer) -> Bool {
        epoch >> Self.ownerBits > peer.generation && epoch % (1 << Self.ownerBits) == Self.mark(of: peer.name)
    }

    private static func mark(of node: String) -> UInt64 {
        (fnv1a(node.utf8) &* 0x9e37_79b9_7f4a_7c15) >> (64 - Self.ownerBits)
    }

    private func isSame(_ count: Int, _ replicas: Int) -> Bool {
        count == self.options.count && replicas == self.options.replicas
    }
}
