// SPDX-License-Identifier: Apache-2.0
// Checks that the cluster configuration passes from process to process.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// The configuration has revisions: 0 is the file, and each `configure` operation adds one. Both keys leave the protocol's timing alone.
struct ConfigurationLedger {
    /// Only the file sets the window size. The interval is `fileInterval` plus the revision, in seconds.
    private static let fileWindowSize = 90
    private static let fileInterval = 70
    static let key = "Cluster.SystemFactsInterval"

    var latest = 0
    /// A process that has no file, or lost its source, may have begun a cluster with the defaults. Those can win against a file.
    var mayHaveDefaults = false
    /// Whether there was a time when no member ran.
    var wasInterrupted = false

    static func writeFile(_ configuration: inout ClusterConfiguration) {
        configuration.phiWindowSize = Self.fileWindowSize
        configuration.systemFactsInterval = .seconds(Self.fileInterval)
    }

    static func text(of revision: Int) -> String {
        "\(Self.fileInterval + revision)s"
    }

    /// Nil if the file's values were lost.
    func revision(of configuration: ClusterConfiguration) -> Int? {
        let revision = Int(configuration.systemFactsInterval.components.seconds) - Self.fileInterval
        if self.mayHaveDefaults { return max(revision, 0) }
        return revision >= 0 && configuration.phiWindowSize == Self.fileWindowSize ? revision : nil
    }
}

extension Application {
    /// The revision in force at a node.
    private func revision(at place: NodePlace) -> Int? {
        self.configuration.revision(of: place.configuration.configuration)
    }

    /// A change through a node that lacks the latest revision could rightly lose against it, so that node makes none.
    func configure(through process: ApplicationProcess) {
        let place = process.place
        guard process.isStaying, !place.isFrozen, place.hasConfigurationFile, self.revision(at: place) == self.configuration.latest
        else { return }
        let next = self.configuration.latest + 1
        // A node that has not joined refuses the change.
        _ = try? self.simulation.changeConfiguration(ConfigurationLedger.key, to: ConfigurationLedger.text(of: next), through: place)
        guard self.revision(at: place) == next else { return }
        self.configuration.latest = next
        process.revision = next
    }

    /// A node must keep the revision that it has.
    func noteRevisions(of processes: [ApplicationProcess]) {
        for process in processes where process.place.configuration.isSettled {
            guard let revision = self.revision(at: process.place) else { continue }
            process.revision = max(process.revision ?? 0, revision)
        }
    }

    /// Returns the latest revision that a linked member had when the process started.
    @discardableResult
    func noteConfigurationSource(of process: ApplicationProcess) -> Int? {
        let revision = self.linkedSources(of: process).compactMap(\.revision).max()
        if revision == nil, process.revision == nil, process.place.isBuiltIn || !self.faults.isQuiet(since: process.place.startedAt) {
            self.configuration.mayHaveDefaults = true
        }
        return revision
    }

    func checkSyncedConfiguration(of process: ApplicationProcess) {
        guard let revision = self.noteConfigurationSource(of: process) else { return }
        self.count("checked_synced_configurations")
        process.revision = max(process.revision ?? 0, revision)
        self.checkConfiguration(of: process, "is synced with")
    }

    func checkConfiguration(of process: ApplicationProcess, _ verb: String) {
        guard let least = process.revision else { return }
        let revision = self.revision(at: process.place)
        guard revision ?? -1 < least else { return }
        let found = revision.map { "revision \($0)" } ?? "the defaults"
        self.report(.configuration, at: process, "\(verb) \(found) instead of revision \(least) (0 is the file)")
    }

    /// Every member ends with the latest revision that a running member must have. Without faults and downtime, that is the last one set.
    func checkFinalConfiguration() {
        let running = self.running
        let isKept = self.faults.isQuiet(since: 0) && !self.configuration.wasInterrupted
        let least = isKept ? self.configuration.latest : running.compactMap(\.revision).max()
        for process in running where process.place.isJoined {
            process.revision = least
            self.checkConfiguration(of: process, "ends with")
        }
    }
}
