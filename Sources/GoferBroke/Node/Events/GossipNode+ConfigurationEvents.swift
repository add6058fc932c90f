// SPDX-License-Identifier: Apache-2.0
// Publishes, applies and logs changes of the cluster configuration.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    /// An entry that could not be published.
    typealias Refusal = (key: String, error: GoferBrokeError, isNew: Bool)

    /// Sets an entry of the node's own config lane. The caller holds `applying`.
    func publish(_ publication: ConfigurationPublication) -> Refusal? {
        var failure: GoferBrokeError?
        do throws(GoferBrokeError) {
            try self.handle.set(
                lane: .config,
                group: ClusterState.group,
                key: DeltaLabel(publication.key),
                type: .bytes,
                bytes: try publication.laneBytes(),
                timeToLive: 0
            )
        } catch {
            failure = error
        }
        let isNew = self.logic.withLock { [failure] in $0.notePublication(of: publication.key, isStored: failure == nil) }
        return failure.map { (publication.key, $0, isNew) }
    }

    func log(_ refusal: Refusal) {
        // A node that goes owes the cluster nothing: the next by name publishes it.
        self.logger.log(
            level: self.isGoing || !refusal.isNew ? .debug : .error,
            "cannot publish a configuration entry",
            metadata: ["key": "\(refusal.key)", "error": "\(refusal.error)"]
        )
    }

    func log(_ difference: ConfigurationDifference) {
        self.logger.notice(
            "the cluster's setting differs from the file; using the cluster's",
            metadata: ["key": "\(difference.key.path)", "file": "\(difference.text)", "cluster": "\(difference.otherText)"]
        )
    }

    /// The cluster's network is known only now: a node that tells the others a loopback address in a cluster of several machines is one
    /// that they can't dial.
    func warnOfNetwork() {
        do {
            try self.nodeConfiguration.validate(in: self.configuration)
        } catch {
            self.logger.warning("this node's address does not match the cluster's network type", metadata: ["error": "\(error)"])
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
    func handOnSettings() throws(GoferBrokeError) {
        let configuration = self.logic.withLock { $0.cluster.configuration }
        let leaveTimeout = self.state.withLock { $0.leaveTimeout }
        try self.handle.configure(EngineSettings(configuration, leaveTimeout: leaveTimeout))
        try self.handle.act(self.detector.handle(.settingsChanged(DetectorSettings(configuration)), time: nil))
        self.inForce.withLock { $0 = SettingsInForce(configuration) }
    }

    func log(_ event: ConfigurationEvent) {
        switch event {
        case .changed(let change):
            self.logger.info(
                change.isLive ? "configuration changed" : "adopted a setting from the cluster",
                metadata: ["key": "\(change.key)", "old": "\(change.oldText)", "new": "\(change.newText)"]
            )
        case .superseded(let key, let lost, let by):
            self.logger.notice(
                "configuration change was overridden by a concurrent change",
                metadata: ["key": "\(key)", "lost": "\(lost.text)", "by": "\(by.text)", "writer": "\(by.stamp.writer)"]
            )
        case .refused(let key, let publisher, let reason):
            self.logger.warning(
                "ignoring an invalid configuration entry",
                metadata: ["key": "\(key)", "publisher": "\(publisher)", "reason": "\(reason)"]
            )
        }
    }
}
