// SPDX-License-Identifier: Apache-2.0
// Passes changes from the event loop to the ServiceFile, on a thread that may wait for the disk.

internal import Dispatch
internal import GoferBroke
internal import Logging
internal import SystemPackage

final class ServiceWriter: Sendable {
    private enum Phase {
        /// A start that fails halfway must not replace the file.
        case starting
        case idle
        case writePlanned
    }

    private struct Inbox {
        var phase = Phase.starting
        var latest = StoredInstances()
        /// Since the last write. Nil if `latest` must be written whole.
        var changes: [StoredInstances.Change]?
    }

    /// The next write of the whole file. It merges the journal, and repeats what has failed.
    private enum Merge {
        case unneeded
        case planned(at: DispatchTime, atLatest: DispatchTime)
        /// The node is about to unlock its directory, so no timer may write.
        case stopped
    }

    private static let changeCountMax = 10_000
    /// Release 0.4 and its backup scripts do not know the journal. A burst of changes shares one merge.
    private static let mergeDelay = DispatchTimeInterval.seconds(1)
    private static let mergeDelayMax = DispatchTimeInterval.seconds(10)

    private let node: GossipNode
    private let queue = DispatchQueue(label: "gofer.services")
    private let inbox = Mutex(Inbox())
    /// Only the queue uses these two.
    private let file: Mutex<ServiceFile>
    private let merge = Mutex(Merge.unneeded)

    init(_ file: ServiceFile, node: GossipNode) {
        self.node = node
        self.file = Mutex(file)
        if file.tornSize > 0 {
            node.logger.warning("discarded an incomplete write at the end of services.journal", metadata: ["bytes": "\(file.tornSize)"])
        }
        guard file.droppedCount > 0 else { return }
        node.runtime?.report(
            Problem.Code(rawValue: "service_changes_lost"),
            message: "stored changes of services were dropped, because the file services was replaced or removed",
            detail: "\(file.droppedCount) lines, kept in \(file.directory)/\(ServiceFile.droppedName)",
            advice: "compare gofer services with those lines, and repeat the drains and registrations that you need",
            quietTime: .seconds(3_600)
        )
    }

    /// The changes are stored together, and soon. It never waits.
    func add(_ changes: [StoredInstances.Change]) {
        guard !changes.isEmpty else { return }
        self.inbox.withLock { inbox in
            for change in changes { inbox.latest.apply(change) }
            inbox.changes? += changes
            if inbox.changes?.count ?? 0 > Self.changeCountMax { inbox.changes = nil }
            if inbox.phase == .idle { self.planWrite(&inbox) }
        }
    }

    /// Call it when the start has succeeded, and after a reload, which can change the services that a drain of the node covers.
    func rewrite() {
        self.inbox.withLock { inbox in
            inbox.changes = nil
            self.planWrite(&inbox)
        }
    }

    /// Returns the error if some change is not on disk.
    func flush() async -> (any Error)? {
        await self.onQueue { self.write(compacting: false) }
    }

    /// The same, but it merges the journal now.
    func stop() async -> (any Error)? {
        await self.onQueue {
            self.merge.withLock { $0 = .stopped }
            return self.write(compacting: true)
        }
    }

    /// It has all changes so far, even if the disk does not.
    func backupFile() async throws -> BackupFile {
        try await self.onQueue {
            _ = self.write(compacting: false)
            let file = self.file.withLock { $0 }
            return Result { BackupFile(name: "services", bytes: try file.encoded(drainedServices: self.drainedServices())) }
        }.get()
    }

    private func onQueue<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            self.queue.async { continuation.resume(returning: body()) }
        }
    }

    private func planWrite(_ inbox: inout Inbox) {
        inbox.phase = .writePlanned
        self.queue.async {
            self.inbox.withLock { $0.phase = .idle }
            _ = self.write(compacting: false)
        }
    }

    private func write(compacting: Bool) -> (any Error)? {
        self.file.withLock { file in
            self.inbox.withLock { inbox in
                if let changes = inbox.changes { file.apply(changes) } else { file.replace(with: inbox.latest) }
                inbox.changes = []
            }
            var failure: (any Error)?
            do {
                try file.write(compacting: compacting, drainedServices: self.drainedServices)
            } catch {
                failure = error
            }
            guard let failure, file.isStored else {
                self.report(failure, in: file.directory)
                if !file.isMerged { self.planMerge(in: Self.mergeDelay) }
                return failure
            }
            // Only the merge has failed, which loses nothing.
            self.report(nil, in: file.directory)
            self.reportUnmerged(failure)
            self.planMerge(in: Self.mergeDelayMax)
            return nil
        }
    }

    private func reportUnmerged(_ failure: any Error) {
        self.node.runtime?.report(
            Problem.Code(rawValue: "service_journal_not_merged"),
            message: "cannot merge services.journal; release 0.4, and a copy without that file, would miss changes",
            detail: "\(failure)",
            advice: "free space in the data directory, or check its permissions",
            quietTime: .seconds(20)
        )
    }

    private func report(_ failure: (any Error)?, in directory: String) {
        let detail = failure.map { "cannot store the changes of services in the data directory \(directory): \($0)" }
        let isFull = [Errno.noSpace, .diskQuotaExceeded].contains { $0 == failure as? Errno }
        self.node.setProblem(.dataDirectoryFull, subject: "services", detail: isFull ? detail : nil)
        self.node.setProblem(.dataDirectoryUnwritable, subject: "services", detail: isFull ? nil : detail)
    }

    private func planMerge(in delay: DispatchTimeInterval) {
        let time = DispatchTime.now() + delay
        self.merge.withLock { merge in
            switch merge {
            case .stopped: break
            case .planned(_, let latest): merge = .planned(at: min(time, latest), atLatest: latest)
            case .unneeded:
                merge = .planned(at: time, atLatest: .now() + Self.mergeDelayMax)
                self.mergeWhenDue(time)
            }
        }
    }

    /// It looks at least once in `mergeDelay`, because the plan can change.
    private func mergeWhenDue(_ time: DispatchTime) {
        self.queue.asyncAfter(deadline: min(time, .now() + Self.mergeDelay)) {
            guard case .planned(let time, _) = self.merge.withLock({ $0 }), !self.node.hasStopped else { return }
            guard time <= .now() else { return self.mergeWhenDue(time) }
            self.merge.withLock { $0 = .unneeded }
            _ = self.write(compacting: true)
        }
    }

    /// Nil once the node has stopped.
    private func drainedServices() -> [String]? {
        let own = try? self.node.instances(on: self.node.name)
        // While the node leaves, every announced instance shows as draining. Only the flags identify those that were drained explicitly.
        let causes: ServiceInstance.Flags = [.drained, .nodeDrained, .tag]
        return own?.filter { $0.health == .draining && !$0.flags.isDisjoint(with: causes) }.map(\.service)
    }
}
