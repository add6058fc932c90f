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
    func judge(_ input: DetectorInput, time: UInt64?) {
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
}
