// SPDX-License-Identifier: Apache-2.0
// Decides what a node does with each event of the core. GossipNode and the simulator both run this code.

package import GoferBrokeConfiguration
internal import GoferBrokeMembership

/// Read access to the core's state, as the application would see it.
package protocol NodeReader {
    /// All members, self included.
    func members() -> [Member]
    /// The visible values in a participant's lane; nil if the participant is unknown.
    func deltas(of participant: String, lane: DeltaLane) -> [Delta]?
}

/// The event logic of a node: an event goes in and commands come out. It has no I/O, clock or lock.
///
/// Every function returns the same array storage, so an event allocates nothing once the caller has released the previous result.
package struct NodeLogic: Sendable {
    /// In microseconds.
    private static let housekeepingInterval: UInt64 = 1_000_000

    package private(set) var cluster: ClusterState
    private let name: String
    private let followsConfiguration: Bool
    /// By the core's clock.
    private var nextHousekeeping: UInt64 = 0
    /// The last value that was reported.
    private var localHealth = 0
    private var commands: [NodeCommand] = []

    /// Simulations that measure the protocol alone turn `followsConfiguration` off, so that no node republishes configuration entries.
    package init(name: String, cluster: ClusterState, followsConfiguration: Bool = true) {
        self.name = name
        self.cluster = cluster
        self.followsConfiguration = followsConfiguration
    }

    // MARK: Inputs

    /// Handles an event of the core. `now` is the core's time, for events that carry none.
    package mutating func handle(_ event: NodeEvent, reading core: some NodeReader, now: @autoclosure () -> UInt64) -> [NodeCommand] {
        self.commands.removeAll(keepingCapacity: true)
        switch event {
        case .fact(let input, let time):
            self.commands.append(.detect(input, time: time))
            switch input {
            case .tick: self.onTick(time: time, core)
            case .selfAccused(let accuser): self.commands.append(.emit(.accused(by: accuser)))
            default: break
            }
        case .delta(let news): self.onDelta(news)
        case .member(let member, let news, let time): self.onMember(member, news, time: time, core)
        case .joined(let memberCount, let isNewCluster):
            let members = self.followsConfiguration ? core.members() : []
            self.add(self.cluster.joined(memberCount: memberCount, isNewCluster: isNewCluster, members: members, time: now()))
            self.commands.append(.emit(.joined(memberCount: memberCount)))
        case .generation(let generation):
            self.commands.append(.detect(.selfUpdated(name: self.name, generation: generation), time: nil))
            self.commands.append(.emit(.generationChanged(generation)))
        case .lagged(let count):
            self.readAgain(core, isAgain: false)
            self.commands.append(.lagged(count))
        case .seedAnswered: break
        case .seedFailed(let seed, let error, _): self.commands.append(.emit(.seedFailed(seed, error)))
        case .load(let load): self.commands.append(.emit(.load(load)))
        case .limit(let error, let participant): self.commands.append(.emit(.limitReached(error, participant: participant)))
        // These concern only the driver's process, metrics and sockets.
        case .stopped, .left, .exchange, .client, .refused, .securityReloaded, .linkStalled, .call, .traced, .dialled: break
        }
        return self.commands
    }

    /// Takes the failure detector's local health, and reports it if it changed.
    package mutating func handle(localHealth: Int) -> [NodeCommand] {
        self.commands.removeAll(keepingCapacity: true)
        if localHealth != self.localHealth {
            self.localHealth = localHealth
            self.commands.append(.emit(.localHealthChanged(localHealth)))
        }
        return self.commands
    }

    /// Reads the core's state a second time after dropped events, for a driver whose first snapshot may have been too old.
    mutating func resynchroniseAgain(reading core: some NodeReader) -> [NodeCommand] {
        self.commands.removeAll(keepingCapacity: true)
        self.readAgain(core, isAgain: true)
        return self.commands
    }

    /// Changes a key of the cluster configuration through this node.
    package mutating func changeConfiguration(_ key: String, to text: String) throws(ConfigurationError) -> [NodeCommand] {
        self.commands.removeAll(keepingCapacity: true)
        self.add(try self.cluster.change(key, to: text))
        return self.commands
    }

    /// Takes the result of ``NodeCommand/publishEntry(_:)``. An entry that was not stored is tried again each second.
    ///
    /// - Returns: Whether this is the entry's first failure since it was last stored.
    @discardableResult
    package mutating func notePublication(of key: String, isStored: Bool) -> Bool {
        guard isStored else { return self.cluster.failedToPublish(key) }
        self.cluster.hasPublished(key)
        return false
    }

    // MARK: Members and values

    private mutating func onMember(_ member: Member, _ news: MemberNews, time: UInt64, _ core: some NodeReader) {
        guard !member.isSelf else {
            if news == .updated {
                self.commands.append(.emit(.memberUpdated(member)))
            }
            return
        }
        let input: DetectorInput = news == .forgotten ? .memberForgotten(name: member.name) : .memberUpdated(.init(member))
        self.commands.append(.detect(input, time: time))
        if self.followsConfiguration {
            self.followConfiguration(of: member, news, core)
        }
        guard !member.isProvisional else { return }
        if news == .forgotten {
            self.commands.append(.forgetValues(owner: member.name))
        }
        self.commands.append(.memberChanged(member, news))
        if news == .joined {
            // A consumer that began to watch while the member's values arrived got no event for them, and did not list the member yet.
            self.commands.append(.offerValues(owner: member.name))
        }
    }

    private mutating func onDelta(_ news: DeltaNews) {
        if news.lane == .config {
            self.add(self.cluster.handle(news))
        }
        self.commands.append(.deltaChanged(news))
    }

    /// Rebuilds everything that is derived from events.
    private mutating func readAgain(_ core: some NodeReader, isAgain: Bool) {
        let members = core.members().filter { !$0.isSelf }
        self.commands.append(.resynchroniseDetector(members, isAgain: isAgain))
        guard self.followsConfiguration else { return }
        for member in members {
            self.readConfiguration(of: member.name, core)
        }
    }

    // MARK: Configuration

    private mutating func followConfiguration(of member: Member, _ news: MemberNews, _ core: some NodeReader) {
        if news == .forgotten || member.isProvisional || member.status >= .dead {
            self.cluster.departed(member.name)
        } else if news == .status {
            // The member may have been considered dead, in which case its entries count again.
            self.readConfiguration(of: member.name, core)
        } else {
            self.cluster.membersChanged()
        }
    }

    private mutating func readConfiguration(of name: String, _ core: some NodeReader) {
        self.add(self.cluster.handle(core.deltas(of: name, lane: .config) ?? [], of: name))
    }

    private mutating func add(_ outcome: ClusterState.Outcome) {
        for publication in outcome.publish {
            self.commands.append(.publishEntry(publication))
        }
        for key in outcome.withdraw {
            self.commands.append(.withdrawEntry(key))
        }
        if !outcome.events.changedKeys.isEmpty {
            self.commands.append(.applySettings)
        }
        for event in outcome.events {
            self.commands.append(.configurationEvent(event))
        }
        for difference in outcome.differences {
            self.commands.append(.configurationDiffers(difference))
        }
        if outcome.isNewlySettled {
            self.commands.append(.configurationSettled)
        }
    }

    // MARK: Time

    private mutating func onTick(time: UInt64, _ core: some NodeReader) {
        if self.followsConfiguration, !self.cluster.isSettled {
            self.add(self.cluster.settleIfDue(time: time))
        }
        guard time >= self.nextHousekeeping else { return }
        self.nextHousekeeping = time + Self.housekeepingInterval
        if self.followsConfiguration {
            self.add(self.cluster.tick(time: time) { core.members().filter { $0.status < .dead }.map(\.name) })
        }
        self.commands.append(.housekeeping(time: time))
    }
}
