// SPDX-License-Identifier: Apache-2.0
// The cluster configuration between the config lanes and the node.
//
// Happy path: the node joins -> the cluster's config lanes arrive -> the configuration is settled: the cluster's replaces the
// file's, differences are told once -> changes made anywhere arrive as deltas and are applied. A node that finds no cluster
// settles at once with what its file says; nodes that began together and found each other do so when nobody had anything to say.

package import GoferBrokeConfiguration

/// The cluster configuration between the config lanes and the node. A value: told of deltas and members, it answers with
/// what to publish and what changed.
package struct ClusterState: Sendable {
    /// The key group of the config lane.
    package static let group: DeltaLabel = "config"
    /// In microseconds. A joiner that heard of no entry by then is part of a cluster that has none: should the only one who published any
    /// have gone just now, the next two by name had their turn.
    static let silenceTime: UInt64 = 3_000_000
    /// Nodes that began together had no publisher yet.
    static let foundingTime: UInt64 = 1_000_000
    /// So many rounds after the first by name saw a second member, files count no more.
    static let foundingRounds = 5
    /// Later names wait for as long again for each before them, up to so many.
    static let foundingTurns = 6
    /// By then the entries have come, if the first has: config lanes are told right after membership.
    static let arrivalTime: UInt64 = 200_000
    /// After settling, until differences to the file are told.
    static let differenceTime: UInt64 = 2_000_000

    /// What has to be done outside.
    package struct Outcome: Sendable {
        package var events: [ConfigurationEvent] = []
        package var publish: [ConfigurationPublication] = []
        package var withdraw: [String] = []
        /// Keys that the file has otherwise than the cluster.
        package var differences: [ConfigurationDifference] = []
        package var isNewlySettled = false
    }

    package private(set) var replicated: ReplicatedConfiguration
    private let file: ParsedConfiguration<ClusterConfiguration>
    private let name: String
    private var joinedAt: UInt64?
    private var isNewCluster = false
    /// It joined only members that keep no configuration. Those are nodes of the C library, which pass entries on but never publish one again:
    /// where none is left, its file is all that is known of the configuration.
    private var isSoleKeeper = false
    package private(set) var isSettled = false
    private var isDutyDue = false
    /// Rounds in which this node was part of a cluster that has no configuration of its own yet.
    private var roundsOfFounding = 0
    private var differencesDueAt: UInt64?
    /// Entries that found no room in the own lane.
    private var unpublished: Set<String> = []

    package var configuration: ClusterConfiguration { self.replicated.configuration }

    package init(name: String, file: ParsedConfiguration<ClusterConfiguration>, own: [Delta]) {
        self.name = name
        self.file = file
        self.replicated = ReplicatedConfiguration(selfName: name, file: file)
        for delta in own {
            _ = self.merge(delta)
        }
    }

    /// The node is part of a cluster of so many members, self included; `isNewCluster`: none of them was part of one before.
    /// `members`: as far as they are known.
    package mutating func joined(memberCount: Int, isNewCluster: Bool = false, members: [Member] = [], time: UInt64) -> Outcome {
        guard !self.isSettled else { return Outcome() }
        if memberCount > 1 {
            self.joinedAt = time
            self.isNewCluster = isNewCluster
            let others = members.filter { $0.status < .dead && NodeName($0.name) != NodeName(self.name) }
            self.isSoleKeeper = !others.isEmpty && !others.contains { $0.hasDetector && !$0.keepsNoConfiguration }
            return Outcome()
        }
        self.isSettled = true
        let (publish, events) = self.replicated.foundNoCluster()
        return Outcome(events: events, publish: publish, isNewlySettled: true)
    }

    /// Each tick: settles a joiner to whom the cluster's entries have come, or that heard of none for long enough.
    package mutating func settleIfDue(time: UInt64) -> Outcome {
        guard !self.isSettled, let joinedAt else { return Outcome() }
        let silence = self.isNewCluster ? Self.foundingTime : Self.silenceTime
        let pause = self.replicated.entries.isEmpty ? silence : Self.arrivalTime
        return time >= joinedAt + pause ? self.settle(time: time) : Outcome()
    }

    private mutating func settle(time: UInt64) -> Outcome {
        self.isSettled = true
        self.isDutyDue = true
        // Entries may still be under way; what differs is told when they have had their time.
        self.differencesDueAt = time + Self.differenceTime
        if self.isNewCluster && !self.replicated.hasChanges || self.isSoleKeeper && self.replicated.entries.isEmpty {
            // Nodes that began together and found each other: what their files say begins the cluster's configuration, whoever says it first.
            let (publish, events) = self.replicated.foundNoCluster()
            return Outcome(events: events, publish: publish, isNewlySettled: true)
        }
        return Outcome(events: self.replicated.foundCluster(), isNewlySettled: true)
    }

    /// A delta of a config lane.
    package mutating func handle(_ news: DeltaNews) -> Outcome {
        guard news.group == Self.group, NodeName(news.participant) != NodeName(self.name) else { return Outcome() }
        self.isDutyDue = true
        guard let delta = news.delta else {
            if let key = news.key.string {
                self.replicated.withdrawn(publisher: news.participant, key: key)
            }
            return Outcome()
        }
        return Outcome(events: self.merge(delta))
    }

    /// All config deltas of a participant that came back, or after events were lost: what it had before and is not among them, it publishes
    /// no more.
    package mutating func handle(_ deltas: [Delta], of participant: String) -> Outcome {
        var outcome = Outcome()
        guard NodeName(participant) != NodeName(self.name) else { return outcome }
        self.departed(participant)
        for delta in deltas where delta.group == Self.group {
            outcome.events += self.merge(delta)
        }
        return outcome
    }

    private mutating func merge(_ delta: Delta) -> [ConfigurationEvent] {
        guard delta.group == Self.group else { return [] }
        guard let key = delta.key.string else {
            return [.refused(key: delta.key.description, publisher: delta.participant, reason: "the key is not UTF-8")]
        }
        return self.replicated.merge(publisher: delta.participant, encoded: [(key: key, bytes: delta.bytes)])
    }

    /// A participant is dead, left, or in a later life.
    package mutating func departed(_ participant: String) {
        self.isDutyDue = true
        self.replicated.forget(publisher: participant)
    }

    /// An entry found no room in the own lane: it is published again with the next duty. Answers whether that is new.
    package mutating func failedToPublish(_ key: String) -> Bool {
        self.isDutyDue = true
        self.replicated.publishAgain(key)
        return self.unpublished.insert(key).inserted
    }

    /// An entry stands in the own lane.
    package mutating func hasPublished(_ key: String) {
        self.unpublished.remove(key)
    }

    /// Someone new may be the first by name.
    package mutating func membersChanged() {
        self.isDutyDue = true
    }

    /// Once a second: tells differences when it is time, and does this node's duty.
    package mutating func tick(time: UInt64, liveMembers: () -> [String]) -> Outcome {
        var outcome = Outcome()
        guard self.isSettled else { return outcome }
        if let due = self.differencesDueAt, time >= due {
            self.differencesDueAt = nil
            let given = Set(self.file.givenKeys)
            outcome.differences = self.file.configuration.differences(from: self.configuration).filter {
                $0.key.isReplicated && given.contains($0.key.path)
            }
        }
        if self.isDutyDue {
            let members = liveMembers()
            let duty = self.replicated.duty(liveMembers: members)
            outcome.publish = duty.publish + self.establishIfDue(members)
            // What is published anew is not to go with what stood in its place.
            outcome.withdraw = duty.withdraw.filter { key in !outcome.publish.contains { $0.key == key } }
            // Who is not the first by name waits for some rounds: each is counted here.
            self.isDutyDue = self.replicated.hasUnpublished || self.roundsOfFounding > 0
        }
        return outcome
    }

    /// The first by name says that the cluster has its configuration, once all who began it had time to meet. The others have
    /// their turns after it: it may be a node of the C library, which never does.
    private mutating func establishIfDue(_ members: [String]) -> [ConfigurationPublication] {
        let rank = members.count { $0.utf8.lexicographicallyPrecedes(self.name.utf8) }
        guard members.count > 1, !self.replicated.isEstablished else {
            self.roundsOfFounding = 0
            return []
        }
        self.roundsOfFounding += 1
        guard self.roundsOfFounding > Self.foundingRounds * (1 + min(rank, Self.foundingTurns)) else { return [] }
        self.roundsOfFounding = 0
        return self.replicated.establish()
    }

    /// A change made here.
    package mutating func change(_ key: String, to text: String) throws(ConfigurationError) -> Outcome {
        let (publication, events) = try self.replicated.change(key, to: text)
        // For as long as the change is fresh, its rounds are counted.
        self.isDutyDue = true
        return Outcome(events: events, publish: [publication])
    }
}
