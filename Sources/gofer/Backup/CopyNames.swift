// SPDX-License-Identifier: Apache-2.0
// The names of a restored copy.

internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

/// A copy always gets another cluster name, because every release refuses a member with one.
struct CopyNames {
    let cluster: String
    /// Without it, the copy has the archive's node name.
    let node: String?

    /// Returns nil if neither option is given.
    static func parse(cluster: String?, node: String?) throws -> CopyNames? {
        guard let cluster else {
            guard node != nil else { return nil }
            throw CommandFailure.usage("--name needs --cluster with a new name, or the copy could join the original cluster")
        }
        guard cluster != ClusterConfiguration().name else {
            throw CommandFailure.usage("--cluster \(cluster.quoted) means no name, and unnamed clusters can merge; choose a name")
        }
        try self.check("--cluster") { try ClusterConfiguration(name: cluster).validate() }
        if let node { try self.check("--name") { try NodeConfiguration(name: node).validate() } }
        return CopyNames(cluster: cluster, node: node)
    }

    private static func check(_ option: String, validate: () throws -> Void) throws {
        do {
            try validate()
        } catch {
            throw CommandFailure.usage("invalid \(option): \(error)")
        }
    }

    func requireOtherCluster(than facts: BackupFacts) throws {
        guard self.cluster == facts.cluster else { return }
        let advice = "choose another name for a copy, or omit --cluster and --name to restore the original node"
        throw CommandFailure.usage("--cluster \(self.cluster.quoted) is the archive's own cluster; \(advice)")
    }
}
