// SPDX-License-Identifier: Apache-2.0
// The sequences of changes of shared values.

/// The shared values that are set, in the order of group and key, and then every set, deletion and expiry.
///
/// Each change is read from the node when the consumer asks for it. A slow consumer therefore skips to the newest value of each key,
/// and never gets an older value than a read on this node has returned. It cannot make the node or another consumer wait, and its
/// memory is bounded by the number of keys.
///
/// The sequence starts at once, also on a node that is not synced; what the node learns later arrives as changes. It ends when the
/// node stops or the task is cancelled.
public struct SharedChanges: AsyncSequence, Sendable {
    /// A change.
    public typealias Element = SharedChange
    /// It never fails.
    public typealias Failure = Never

    let backend: (any SharedBackend)?
    let group: DeltaLabel?
    let key: DeltaLabel?

    /// Begins to watch. Each iterator gets the current values first.
    public func makeAsyncIterator() -> Iterator {
        let watch = SharedWatch(group: self.group, key: self.key)
        return Iterator(watch: watch, cursor: self.backend.map { SharedCursor(feed: $0.subscribeShared(watch)) })
    }

    /// Watches for as long as it exists.
    public struct Iterator: AsyncIteratorProtocol {
        let watch: SharedWatch
        var cursor: SharedCursor?

        /// Waits for the next change; nil at the end.
        public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> SharedChange? {
            while self.cursor != nil, let step = await self.watch.next() {
                switch self.cursor?.take(step, of: self.watch) {
                case .change(let change): return change
                case .unchanged, .synced: continue
                case .ended, nil: return nil
                }
            }
            return nil
        }
    }
}

/// Turns the steps of a ``SharedWatch`` into changes, by comparing each key with what was reported last.
struct SharedCursor: Sendable {
    enum Outcome {
        case change(SharedChange)
        case unchanged
        case synced
        /// The node has stopped.
        case ended
    }

    /// Identifies a write of a key. Two processes of one name can choose the same stamp, so stamp and writer are not enough.
    struct WriteID: Equatable {
        let stamp: UInt64
        let digest: Int

        init(_ entry: SharedEntry) {
            self.stamp = entry.stamp
            var hasher = Hasher()
            hasher.combine(NodeName(entry.writer))
            hasher.combine(entry.writtenMilliseconds)
            hasher.combine(entry.type)
            entry.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
            self.digest = hasher.finalize()
        }
    }

    let feed: SharedFeed
    /// The write that was reported last, for each key that is set.
    var reported: [SharedName: WriteID] = [:]

    mutating func take(_ step: SharedWatch.Step, of watch: SharedWatch) -> Outcome {
        switch step {
        case .list:
            guard let names = watch.onlyName.map({ [$0] }) ?? self.feed.names(watch.group) else { return .ended }
            watch.check(Set(names).union(self.reported.keys).sorted())
            return .unchanged
        case .read(let name): return self.read(name)
        case .synced: return .synced
        }
    }

    mutating func read(_ name: SharedName) -> Outcome {
        var entry: SharedEntry?
        do {
            entry = try self.feed.read(name)
        } catch {
            guard error.code != .closed else { return .ended }
        }
        let write = entry.map(WriteID.init)
        guard self.reported[name] != write else { return .unchanged }
        self.reported[name] = write
        return .change(SharedChange(group: name.group, key: name.key, entry: entry))
    }
}

/// As ``SharedChanges``, for one typed key.
public struct SharedValueChanges<Value: DeltaValue>: AsyncSequence, Sendable {
    /// A change.
    public typealias Element = SharedValueChange<Value>
    /// It never fails.
    public typealias Failure = Never

    let changes: SharedChanges

    /// Begins to watch. Each iterator gets the current value first, if the key is set.
    public func makeAsyncIterator() -> Iterator {
        Iterator(changes: self.changes.makeAsyncIterator())
    }

    /// Watches for as long as it exists.
    public struct Iterator: AsyncIteratorProtocol {
        var changes: SharedChanges.Iterator

        /// Waits for the next change; nil at the end.
        public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async -> SharedValueChange<Value>? {
            await self.changes.next(isolation: actor).map { SharedValueChange(entry: $0.entry) }
        }
    }
}
