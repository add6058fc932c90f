// SPDX-License-Identifier: Apache-2.0
// The shared keys that one consumer has to read again.

/// An element of a watch that marks the end of the current state.
enum WatchUpdate<Change: Sendable>: Sendable {
    case change(Change)
    /// The node is synced, and the changes so far make the whole state.
    case synced

    var change: Change? {
        if case .change(let change) = self { change } else { nil }
    }
}

/// Collects the names of changed shared values for one consumer. It holds no values, because the consumer reads them itself.
package final class SharedWatch: Sendable {
    enum Step: Sendable, Hashable {
        /// List the keys, and pass them to ``check(_:)``.
        case list
        case read(SharedName)
        case synced
    }

    /// With more names waiting, further changes are found by a listing instead.
    static let waitingCountMax = 65_536

    private struct Pending: MailboxContent {
        var isListingDue = true
        /// `synced` follows the names of the next listing, or those in `taking`.
        var marksListing = false
        var marksBatch = false
        var waiting: Set<SharedName> = []
        /// Together a queue: `taking` is in reverse order, and is refilled from `added`.
        var added: [SharedName] = []
        var taking: [SharedName] = []

        var isEmpty: Bool { !self.isListingDue && !self.marksBatch && self.waiting.isEmpty }

        mutating func add(_ name: SharedName) {
            if self.waiting.insert(name).inserted { self.added.append(name) }
        }

        /// A listing follows the names that waited when the last batch began, so neither can starve the other.
        mutating func take() -> Step? {
            if self.taking.isEmpty {
                if self.marksBatch {
                    self.marksBatch = false
                    return .synced
                }
                if self.isListingDue {
                    swap(&self.marksBatch, &self.marksListing)
                    self.isListingDue = false
                    return .list
                }
                (self.taking, self.added) = (self.added.reversed(), [])
            }
            guard let name = self.taking.popLast() else { return nil }
            self.waiting.remove(name)
            return .read(name)
        }
    }

    /// Nil: all groups.
    let group: DeltaLabel?
    /// Nil: all keys of the group.
    let key: DeltaLabel?
    /// Reports a change on the loop's thread without waiting, and returns whether it did. Only a client's watch has it.
    let forward: (@Sendable (SharedName) -> Bool)?
    private let mailbox = Mailbox(Pending())

    init(group: DeltaLabel?, key: DeltaLabel?, forward: (@Sendable (SharedName) -> Bool)? = nil) {
        self.forward = forward
        self.group = group
        self.key = key
    }

    /// The name, if only one key is watched.
    var onlyName: SharedName? {
        guard let group = self.group, let key = self.key else { return nil }
        return SharedName(group: group, key: key)
    }

    // MARK: For the node

    func selects(_ name: SharedName) -> Bool {
        self.group ?? name.group == name.group && self.key ?? name.key == name.key
    }

    /// Notes a change, if the key is watched.
    package func note(_ name: SharedName) {
        guard self.selects(name) else { return }
        self.mailbox.update { pending in
            if pending.added.count < Self.waitingCountMax {
                pending.add(name)
            } else if !pending.waiting.contains(name) {
                pending.isListingDue = true
            }
        }
    }

    /// Events were dropped, so any key may have changed.
    func lag() {
        self.mailbox.update { $0.isListingDue = true }
    }

    /// Makes the consumer read every key again, and then take the step `synced`.
    func markSynced() {
        self.mailbox.update { ($0.isListingDue, $0.marksListing) = (true, true) }
    }

    package func finish() {
        self.mailbox.finish()
    }

    // MARK: For the consumer

    /// Nil after the end, and when the task is cancelled.
    func next() async -> Step? {
        await self.mailbox.next()
    }

    /// Queues the names that a listing found, and those that the consumer believes to be set.
    func check(_ names: [SharedName]) {
        let listed = Set(names)
        let reversed = Array(names.reversed())
        self.mailbox.update { pending in
            pending.added.removeAll(where: listed.contains)
            pending.waiting = listed.union(pending.added)
            pending.taking = pending.added.reversed() + reversed
            pending.added = []
        }
    }
}
