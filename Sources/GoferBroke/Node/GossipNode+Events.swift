// SPDX-License-Identifier: Apache-2.0
// What a node does when the core tells it something. Everything here runs on the node's queue, one event after the other, and
// must not block.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode: NodeEventSink {
    package func isWatched(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel) -> Bool {
        lane == .config || self.hub.isWatched(lane: lane, group: group, key: key)
    }

    func handle(_ event: NodeEvent) {
        switch event {
        case .joined(let memberCount, let isNewCluster): self.onJoined(memberCount: memberCount, isNewCluster: isNewCluster)
        case .seedFailed(let seed, let error, let areOthersUntried):
            self.onSeedFailed(seed, error, mayFound: !areOthersUntried && self.nodeConfiguration.isSeed)
        case .stopped(let error):
            self.logger.error("the cluster refuses this node", metadata: ["error": "\(error)", "code": "\(error.code)"])
            self.finish(.failed(error))
        case .left:
            self.logger.info("left")
            self.finish(.left)
        case .generation(let generation):
            self.logger.notice("the node goes on under a greater generation", metadata: ["generation": "\(generation)"])
            self.judge(.selfUpdated(name: self.name, generation: generation), time: nil)
            self.hub.tell(.generationChanged(generation))
        case .member(let member, let news, let time): self.onMember(member, news, time: time)
        case .delta(let news): self.onDelta(news)
        case .lagged(let count): self.onLagged(count)
        case .load(let load):
            self.logger.debug(
                "pacing of own changes",
                metadata: ["on": "\(load.isPacing)", "admitted_per_s": "\(load.admittedRate)", "pending": "\(load.pendingCount)"]
            )
            self.hub.tell(.load(load))
        case .limit(let error, let participant):
            var metadata: Logger.Metadata = ["error": "\(error)"]
            metadata["participant"] = participant.map { "\($0)" }
            self.logger.warning(
                error.code == .dataDirectory ? "something is amiss in the data directory" : "refused for a limit",
                metadata: metadata
            )
            self.hub.tell(.limitReached(error, participant: participant))
        case .exchange(let peer, let duration, let laneCount):
            self.metrics.exchanged(duration)
            ExchangeSpan.record(node: self.name, peer: peer, duration: duration, laneCount: laneCount)
        case .fact(let input, let time):
            self.judge(input, time: time)
            switch input {
            case .tick: self.onTick(time: time)
            case .selfAccused(let accuser): self.onAccused(by: accuser)
            default: break
            }
        case .client(let input): self.clientDoor.handle(input)
        }
    }

    /// Tells the detector and does what it answers.
    private func judge(_ input: DetectorInput, time: UInt64?) {
        // A node that is closing has nobody to act for it.
        try? self.applying.withLock { _ throws(GoferBrokeError) in
            try self.handle.act(self.detector.handle(input, time: time))
        }
    }

    private func onAccused(by accuser: String) {
        self.logger.notice("accused, and refuting it", metadata: ["by": "\(accuser)"])
        self.hub.tell(.accused(by: accuser))
    }

    private func onJoined(memberCount: Int, isNewCluster: Bool) {
        let (span, seeds) = self.state.withLock { state -> (JoinSpan?, [Endpoint]?) in
            state.isJoined = true
            if !isNewCluster {  // else the same would be said twice in a row
                state.seedsComplainedAbout = [:]
            }
            defer {
                state.joinSpan = nil
                state.isFoundingCluster = false
            }
            return (state.joinSpan, state.isFoundingCluster ? state.seeds : nil)
        }
        span?.end(nil)
        if let seeds {
            try? self.handle.setSeeds(seeds)
        }
        self.logger.info("joined", metadata: ["members": "\(memberCount)"])
        let time = self.detector.time
        let members = self.handle.members()
        self.carryOut { $0.joined(memberCount: memberCount, isNewCluster: isNewCluster, members: members, time: time) }
        self.hub.tell(.joined(memberCount: memberCount))
        self.joined.update { $0.set(.success(())) }
    }

    // MARK: Members

    private func onMember(_ member: Member, _ news: MemberNews, time: UInt64) {
        guard !member.isSelf else {
            if news == .updated {
                self.hub.tell(.memberUpdated(member))
            }
            return
        }
        self.judge(news == .forgotten ? .memberForgotten(name: member.name) : .memberUpdated(.init(member)), time: time)
        self.followConfiguration(of: member, news)
        let told = self.state.withLock { state in
            state.leases.note(member, isForgotten: news == .forgotten, time: time)
            return state.newLives.take(news, of: member)
        }
        guard let news = told else { return }
        var member = member
        let report = self.detector.report(of: member.name)
        member.phi = report?.phi ?? 0
        member.accuserCount = report?.accusers.count ?? 0
        member.hasSoleJudge = report?.hasSoleJudge ?? false
        let event = GossipEvent(member, news)
        // Who had gone before this node came is no news to whoever reads its log.
        if news != .joined || member.status < .dead {
            self.log(event)
        }
        if news == .forgotten {
            self.hub.forget(member.name)
        }
        self.hub.tell(member)
        self.hub.tell(event)
        if news == .joined {
            // Its values came with it. Who began to watch just then was told of none, and did not find it among the members yet.
            self.hub.offer { [weak self, name = member.name] in self?.deltas(of: [name], matching: $0) ?? [] }
        }
    }

    private func followConfiguration(of member: Member, _ news: MemberNews) {
        if news == .forgotten || news == .restarted || member.status >= .dead {
            self.clusterState.withLock { $0.departed(member.name) }
        } else if news == .status {
            // It may have been held for dead: what it publishes counts again.
            let deltas = self.handle.deltas(of: member.name, lane: .config) ?? []
            self.carryOut { $0.handle(deltas, of: member.name) }
        } else {
            self.clusterState.withLock { $0.membersChanged() }
        }
    }

    private func log(_ event: GossipEvent) {
        func line(
            _ level: Logger.Level,
            _ message: Logger.Message,
            _ member: Member,
            isAccused: Bool = false
        ) {
            var metadata: Logger.Metadata = ["member": "\(member.name)", "generation": "\(member.generation)"]
            if isAccused, let report = self.detector.report(of: member.name), !report.accusers.isEmpty {
                metadata["accused-by"] = "\(report.accusers.joined(separator: ","))"
                metadata["reason"] = "\(report.reasons.map(\.description).joined(separator: ", "))"
            }
            if let address = member.address {
                metadata["address"] = "\(address)"
            }
            self.logger.log(level: level, message, metadata: metadata)
        }
        switch event {
        case .memberJoined(let member): line(.info, "member joined", member)
        case .memberRestarted(let member): line(.info, "member restarted", member)
        case .memberLeft(let member): line(.info, "member left", member)
        case .memberDied(let member): line(.info, "member died", member, isAccused: true)
        case .memberAlive(let member): line(.info, "member is alive", member)
        case .memberSuspected(let member): line(.info, "member is suspect", member, isAccused: true)
        case .memberUpdated(let member): line(.debug, "member updated", member)
        case .memberForgotten(let member): line(.debug, "member forgotten", member)
        default: break
        }
    }

    // MARK: Deltas

    private func onDelta(_ news: DeltaNews) {
        if news.lane == .config {
            self.carryOut { $0.handle(news) }
        }
        if let delta = news.delta, delta.timeToLive != nil {
            self.state.withLock { $0.leases.note(delta) }
        }
        self.hub.tell(news)
    }

    /// Events were lost between the core and here: everything that is built from them is built anew.
    private func onLagged(_ count: Int) {
        if count > 0 {
            self.logger.warning("events were dropped, reading anew", metadata: ["count": "\(count)"])
        }
        self.catchUp()
        // The picture may be older than the last events that were lost.
        self.state.withLock { state in
            state.catchUpAt = ContinuousClock.now + Self.pictureAgeMax
            state.newLives = NewLives()  // the news that one waits for may be among them
        }
        self.hub.lag(count)
    }

    private func catchUp(isAgain: Bool = false) {
        let time = self.detector.time
        let members = self.handle.members().filter { !$0.isSelf }
        let accusations = members.flatMap { self.handle.accusations(by: $0.name) }
        // A node that is closing has nobody to act for it.
        try? self.applying.withLock { _ throws(GoferBrokeError) in
            try self.handle.act(self.detector.catchUp(members: members, accusations: accusations, time: time, isAgain: isAgain))
        }
        for member in members {
            let deltas = self.handle.deltas(of: member.name, lane: .config) ?? []
            self.carryOut { $0.handle(deltas, of: member.name) }
        }
    }

    // MARK: Configuration

    /// Has the configuration decide, publishes and applies what it asks for, and tells of it. Called with no lock held.
    ///
    /// - Returns: Why an entry could not be published; that is tried again once a second.
    @discardableResult
    func carryOut<Failure: Error>(
        _ decide: (inout ClusterState) throws(Failure) -> ClusterState.Outcome
    ) throws(Failure) -> GoferBrokeError? {
        let (outcome, refusals) = try self.applying.withLock { _ throws(Failure) -> (ClusterState.Outcome, [Refusal]) in
            let outcome = try self.clusterState.withLock { state throws(Failure) in try decide(&state) }
            let refusals = self.publish(outcome)
            if !outcome.events.changedKeys.isEmpty {
                // A node that is closing has nothing to configure.
                try? self.handOnSettings()
                self.state.withLock { $0.facts.settingsChanged() }
            }
            for event in outcome.events {
                self.hub.tell(GossipEvent(event))
            }
            return (outcome, refusals)
        }
        for refusal in refusals {
            // A node that goes owes the cluster nothing: the next by name publishes it.
            self.logger.log(
                level: self.isGoing || !refusal.isNew ? .debug : .error,
                "can't publish configuration",
                metadata: ["key": "\(refusal.key)", "error": "\(refusal.error)"]
            )
        }
        for event in outcome.events {
            self.log(event)
        }
        for difference in outcome.differences {
            self.logger.notice(
                "the cluster's configuration differs from the file's",
                metadata: ["key": "\(difference.key.path)", "file": "\(difference.text)", "cluster": "\(difference.otherText)"]
            )
        }
        if outcome.isNewlySettled {
            self.warnOfNetwork()
            self.settled.update { $0.set(()) }
        }
        return refusals.first?.error
    }

    /// An entry that could not be published.
    private typealias Refusal = (key: String, error: GoferBrokeError, isNew: Bool)

    /// Changes the own config lane as the configuration asks for.
    private func publish(_ outcome: ClusterState.Outcome) -> [Refusal] {
        var refusals: [Refusal] = []
        for publication in outcome.publish {
            do throws(GoferBrokeError) {
                try self.handle.set(
                    lane: .config,
                    group: ClusterState.group,
                    key: DeltaLabel(publication.key),
                    type: .bytes,
                    bytes: try self.encoded(publication),
                    timeToLive: 0
                )
                self.clusterState.withLock { $0.hasPublished(publication.key) }
            } catch {
                let isNew = self.clusterState.withLock { $0.failedToPublish(publication.key) }
                refusals.append((publication.key, error, isNew))
            }
        }
        for key in outcome.withdraw {
            // Not found: it was never published in this life.
            try? self.handle.delete(lane: .config, group: ClusterState.group, key: DeltaLabel(key))
        }
        return refusals
    }

    private func encoded(_ publication: ConfigurationPublication) throws(GoferBrokeError) -> [UInt8] {
        do {
            return try publication.value.encoded()
        } catch {
            throw GoferBrokeError(code: .configuration, operation: "publish \(publication.key)", reason: "\(error)")
        }
    }

    /// The cluster's network is known only now: a node that tells the others a loopback address in a cluster of several machines is one
    /// that they can't dial.
    private func warnOfNetwork() {
        do {
            try self.nodeConfiguration.validate(in: self.configuration)
        } catch {
            self.logger.warning("this node does not fit the cluster's network", metadata: ["error": "\(error)"])
        }
    }

    /// Whether the node leaves, or has stopped.
    private var isGoing: Bool {
        self.state.withLock { $0.isLeaving || $0.end != nil }
    }

    /// Hands the settings in force to the core and the detector.
    func applySettings() throws(GoferBrokeError) {
        try self.applying.withLock { _ throws(GoferBrokeError) in try self.handOnSettings() }
    }

    /// As ``applySettings()``, for who holds `applying`.
    private func handOnSettings() throws(GoferBrokeError) {
        let configuration = self.clusterState.withLock { $0.configuration }
        let leaveTimeout = self.state.withLock { $0.leaveTimeout }
        try self.handle.configure(EngineSettings(configuration, leaveTimeout: leaveTimeout))
        try self.handle.act(self.detector.handle(.settingsChanged(DetectorSettings(configuration)), time: nil))
        self.inForce.withLock { $0 = SettingsInForce(configuration) }
    }

    private func log(_ event: ConfigurationEvent) {
        switch event {
        case .changed(let change):
            self.logger.info(
                change.isLive ? "configuration changed" : "configuration of the cluster taken over",
                metadata: ["key": "\(change.key)", "old": "\(change.oldText)", "new": "\(change.newText)"]
            )
        case .superseded(let key, let lost, let by):
            self.logger.notice(
                "configuration change superseded",
                metadata: ["key": "\(key)", "lost": "\(lost.text)", "by": "\(by.text)", "writer": "\(by.stamp.writer)"]
            )
        case .refused(let key, let publisher, let reason):
            self.logger.warning(
                "configuration entry refused",
                metadata: ["key": "\(key)", "publisher": "\(publisher)", "reason": "\(reason)"]
            )
        }
    }

    // MARK: Time

    /// Housekeeping, with the detector's ticks; most of the work is done once a second.
    private func onTick(time: UInt64) {
        self.carryOut { $0.settleIfDue(time: time) }
        let isPictureNew = self.state.withLock { state in
            guard let at = state.catchUpAt, ContinuousClock.now >= at else { return false }
            state.catchUpAt = nil
            return true
        }
        if isPictureNew {
            self.catchUp(isAgain: true)
        }
        let isDue = self.state.withLock { state in
            guard time >= state.nextHousekeeping else { return false }
            state.nextHousekeeping = time + 1_000_000
            return true
        }
        guard isDue else { return }
        let statistics = self.handle.statistics()
        self.carryOut { state in
            state.tick(time: time) { self.handle.members().filter { $0.status < .dead }.map(\.name) }
        }
        self.metrics.record(statistics, phi: self.detector.linkedPhis())
        self.tellExpired(time: time)
        self.tellWork()
        self.complainOfJoining()
        self.tellFacts(time: time, memberCount: statistics.membersAlive + statistics.membersSuspect)
    }

    private func tellWork() {
        let (statistics, localHealth) = self.detector.work()
        self.metrics.record(statistics, localHealth: localHealth)
        let (isChanged, paused) = self.state.withLock { state in
            defer { (state.localHealth, state.ownPauseTime) = (localHealth, statistics.ownPauseTime) }
            return (state.localHealth != localHealth, statistics.ownPauseTime - state.ownPauseTime)
        }
        if paused >= .seconds(1) {
            self.logger.notice(
                "this node stood still, and judges nobody for that time",
                metadata: ["ms": "\(Int(paused / .milliseconds(1)))"]
            )
        }
        if isChanged {
            self.logger.debug("local health", metadata: ["value": "\(localHealth)"])
            self.hub.tell(.localHealthChanged(localHealth))
        }
    }

    /// A node that nobody lets in looks healthy from outside.
    private func complainOfJoining() {
        let seeds = self.state.withLock { state -> String? in
            guard state.isStarted, !state.isJoined, ContinuousClock.now >= state.complaintAt else { return nil }
            state.complaintPause = min(state.complaintPause * 2, .seconds(3_600))
            state.complaintAt = ContinuousClock.now + state.complaintPause
            return state.seeds.map(\.description).joined(separator: ",")
        }
        guard let seeds else { return }
        self.logger.warning("still not part of a cluster: no seed has answered", metadata: ["seeds": "\(seeds)"])
    }

    private func tellFacts(time: UInt64, memberCount: Int) {
        let (configuration, isSettled) = self.clusterState.withLock { ($0.configuration, $0.isSettled) }
        guard isSettled else { return }
        let due = self.state.withLock { state in
            state.facts.due(
                time: time,
                configuration: configuration,
                isOff: self.nodeConfiguration.areSystemFactsOff,
                memberCount: memberCount,
                read: HostFacts.read
            )
        }
        guard let due else { return }
        for (key, fact) in due.set {
            do {
                try self.handle.set(
                    lane: .system,
                    group: SystemFacts.group,
                    key: key,
                    type: fact.type,
                    bytes: fact.bytes,
                    timeToLive: 0
                )
            } catch {
                self.state.withLock { $0.facts.couldNotTell(key) }
                self.logger.debug("can't tell a fact of this machine", metadata: ["key": "\(key)", "error": "\(error)"])
            }
        }
        for key in due.delete {
            try? self.handle.delete(lane: .system, group: SystemFacts.group, key: key)
        }
    }
}
