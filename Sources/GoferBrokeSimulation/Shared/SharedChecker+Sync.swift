// SPDX-License-Identifier: Apache-2.0
// Checks the table of a process at the moment when it becomes synced.

internal import GoferBroke

/// The values that another process showed when this one started.
struct SharedSource {
    unowned let process: SharedProcess
    let values: [SharedWriteFacts]
}

extension SharedChecker {
    /// Call it before the process starts.
    func noteSources(of process: SharedProcess) {
        process.sources = self.running.filter { $0 !== process }.map { SharedSource(process: $0, values: $0.keys.compactMap(\.shown)) }
    }

    /// A node that has never met a member is synced too, and must catch up again when its cluster finds it. So the sources are kept
    /// until a sync has had a link to one of them.
    func checkSync(of process: SharedProcess, _ engine: EngineHandle) {
        let linked = process.sources.filter { source in
            guard source.process.isRunning, let member = engine.member(source.process.place.name) else { return false }
            return member.link != nil && member.generation == source.process.generations.last
        }
        for source in linked {
            // A source cannot pass on a value that it has deleted and purged since.
            let available = source.values.filter { !self.mayBePurged($0, at: source.process) }
            let shortfalls = available.compactMap { self.shortfall(from: $0, at: process) }
            self.count("checked_synced_values", available.count)
            guard let first = shortfalls.first else { continue }
            let share = "\(shortfalls.count) of the \(source.values.count) values that \(source.process.place.name) had"
            return self.report(.sync, at: process, "is synced without \(share) when it started: it \(first)")
        }
        if !linked.isEmpty { process.sources = [] }
    }
}
