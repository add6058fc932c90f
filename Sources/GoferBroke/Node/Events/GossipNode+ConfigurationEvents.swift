// SPDX-License-Identifier: Apache-2.0
// Logs changes of the cluster configuration.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    func log(_ difference: ConfigurationDifference) {
        self.logger.notice(
            "the cluster's setting differs from the file or the node's default; using the cluster's",
            metadata: ["key": "\(difference.key.path)", "own_value": "\(difference.text)", "cluster_value": "\(difference.otherText)"]
        )
    }

    /// Warns if this node's address does not fit the cluster's network type, which is known only once the configuration has arrived. For
    /// example, members on other machines cannot dial a node that advertises a loopback address.
    func warnOfNetwork() {
        // Such a node accepts any address, also in a cluster that was started with another type.
        guard self.nodeConfiguration.networkType != .dynamic else { return }
        do {
            try self.nodeConfiguration.validate(in: self.configuration)
        } catch {
            self.logger.warning("this node's address does not match the cluster's network type", metadata: ["error": "\(error)"])
        }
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
