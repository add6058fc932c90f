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
        /// List the keys, and call ``beginListed(count:)``.
        case list
        /// Read the next key of that listing.
        case readListed
        case read(SharedName)
        case synced
    }

    /// With more names waiting, further changes are found by a listing instead.
    static let waitingCountMax = 65_536

    private struct Pending: MailboxContent {
        private static let keptCapacityMax = 256

        var isListingDue = true
        /// `synced` follows the names of the next listing, or those in `taking`.
        var marksListing = false
        var marksBatch = false
        /// The keys of the latest listing that are unread. They come before all other steps.
        var listedCount = 0
        var waiting: Set<SharedName> = []
        /// Together a queue: `taking` is in reverse order, and is refilled from `added`.
        var added: [SharedName] = []
        var taking: [SharedName] = []

        var isEmpty: Bool { !self.isListingDue && !self.marksBatch && self.listedCount == 0 && self.waiting.isEmpty }

        mutating func add(_ name: SharedName) {
            if self.waiting.insert(name).inserted { self.added.append(name) }
        }

        /// A listing follows the names that waited when the last batch began, so neither can starve the other.
        mutating func take() -> Step? {
            if self.listedCount > 0 {
                self.listedCount -= 1
                return .readListed
            }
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
            // Otherwise one burst would cost each watcher its memory for good.
            if self.waiting.isEmpty, self.waiting.capacity > Self.keptCapacityMax { self.waiting = [] }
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

    /// The consumer keeps the keys of its listing. They and the names that wait now make the next batch.
    func beginListed(count: Int) {
        self.mailbox.update { pending in
            pending.listedCount = count
            pending.taking = pending.added.reversed() + pending.taking
            pending.added = []
        }
    }
}
