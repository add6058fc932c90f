// SPDX-License-Identifier: Apache-2.0
// Passes changes from the event loop to the ServiceFile, on a thread that may wait for the disk.

internal import Dispatch
internal import GoferBroke
internal import Logging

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

    private static let changeCountMax = 10_000

    private let node: GossipNode
    private let queue = DispatchQueue(label: "gofer.services")
    private let inbox = Mutex(Inbox())
    /// Only the queue uses it.
    private let file: Mutex<ServiceFile>

    init(_ file: ServiceFile, node: GossipNode) {
        self.node = node
        self.file = Mutex(file)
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

    /// Returns the error if some change is not on disk. Compacting leaves no journal.
    func flush(compacting: Bool = false) async -> (any Error)? {
        await withCheckedContinuation { continuation in
            self.queue.async { continuation.resume(returning: self.write(compacting: compacting)) }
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
            do {
                try file.write(compacting: compacting, drainedServices: self.drainedServices)
                return nil
            } catch {
                self.node.logger.error("cannot store the changes of services", metadata: ["error": "\(error)"])
                return error
            }
        }
    }

    /// Nil once the node has stopped.
    private func drainedServices() -> [String]? {
        let own = try? self.node.instances(on: self.node.name)
        // A leave shows all announced instances as draining, so only their flags tell.
        let causes: ServiceInstance.Flags = [.drained, .nodeDrained, .tag]
        return own?.filter { $0.health == .draining && !$0.flags.isDisjoint(with: causes) }.map(\.service)
    }
}
