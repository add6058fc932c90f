// SPDX-License-Identifier: Apache-2.0
// The cluster configuration as a typed value. The C core merges and keeps the entries (csrc/engine/shared).

package import GoferBrokeConfiguration

/// Parses the core's entries into a ``ClusterConfiguration``, and finds what has changed.
package struct ClusterState: Sendable {
    /// What the node's file says.
    package let file: ParsedConfiguration<ClusterConfiguration>
    /// The configuration in force. Until it is settled, a key without an entry has the file's value and not its default.
    package private(set) var configuration: ClusterConfiguration
    package private(set) var entries: [String: StampedValue] = [:]
    package private(set) var isSettled = false

    package init(file: ParsedConfiguration<ClusterConfiguration>) {
        self.file = file
        self.configuration = file.configuration
    }

    /// Takes the core's current entries, and returns what the node has to do about them.
    mutating func update(_ snapshot: ConfigurationSnapshot) -> [NodeCommand] {
        guard snapshot.entries != self.entries || snapshot.isSettled != self.isSettled else { return [] }
        let isNewlySettled = snapshot.isSettled && !self.isSettled
        let old = self.configuration
        self.entries = snapshot.entries
        self.isSettled = snapshot.isSettled
        self.configuration = self.file.configuration.applying(snapshot.entries, overDefaults: snapshot.isSettled)

        let changes = old.differences(from: self.configuration).map { difference in
            ConfigurationChange(
                key: difference.key.path,
                oldText: difference.text,
                newText: difference.otherText,
                stamp: snapshot.entries[difference.key.path]?.stamp,
                isLive: difference.key.change == .live
            )
        }
        var commands: [NodeCommand] = changes.isEmpty ? [] : [.applySettings]
        commands += changes.map { .configurationEvent(.changed($0)) }
        // A change at run time is expected to differ from the file, unless the node has only just learned of it by joining.
        for difference in self.file.configuration.differences(from: self.configuration) where self.isSettled {
            let path = difference.key.path
            let isFromOtherFile = changes.contains { $0.key == path && $0.stamp?.number ?? 0 <= 1 }
            if self.file.givenKeys.contains(path), isNewlySettled || isFromOtherFile {
                commands.append(.configurationDiffers(difference))
            }
        }
        return isNewlySettled ? commands + [.configurationSettled] : commands
    }
}
