// SPDX-License-Identifier: Apache-2.0
// Publishes, applies and logs changes of the cluster configuration.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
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
}
