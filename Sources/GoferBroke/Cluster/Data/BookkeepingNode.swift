// SPDX-License-Identifier: Apache-2.0
// Own values that the Kit needs in order to work at all.

/// A node that takes the Kit's records also when an application has filled `Cluster.MaxOwnSize`.
package protocol BookkeepingNode: ClusterNode {
    /// Sets an own value that the limit counts, but does not refuse. The caller must bound the number and size of such values.
    func setRecord(group: DeltaLabel, key: DeltaLabel, bytes: [UInt8]) async throws(GoferBrokeError)
}
