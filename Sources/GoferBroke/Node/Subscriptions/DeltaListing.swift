// SPDX-License-Identifier: Apache-2.0
// Lists current values in sorted order with bounded memory.

/// A value in a ``DeltaListing``.
public struct ListedDelta: Sendable, Hashable {
    /// The value, with its owner, group and key.
    public var delta: Delta
    /// The status of the owner. A dead or departed owner's value is the last one that it set.
    public var ownerStatus: Member.Status

    /// Creates an element, for example for a test.
    public init(delta: Delta, ownerStatus: Member.Status) {
        self.delta = delta
        self.ownerStatus = ownerStatus
    }
}

/// Current values, sorted by the bytes of group, key and owner.
///
/// An iterator holds one value at a time, and about 256 KiB of key names, or 1 KiB for each of many owners. The listing is not a
/// snapshot: a key that exists for the whole iteration appears exactly once, and a key that is added or deleted meanwhile may be missing.
public struct DeltaListing: AsyncSequence, Sendable {
    /// A value and the status of its owner.
    public typealias Element = ListedDelta
    /// The codes are `unknownNode` for an owner that is no member, `closed`, `cancelled` and `outOfMemory`.
    public typealias Failure = GoferBrokeError

    let cursor: ListCursor

    /// Starts at the first value.
    public func makeAsyncIterator() -> Iterator {
        Iterator(cursor: self.cursor)
    }

    /// Reads the values one by one.
    public struct Iterator: AsyncIteratorProtocol {
        var cursor: ListCursor

        /// Returns the next value, or nil after the last one.
        public mutating func next(isolation actor: isolated (any Actor)? = #isolation) async throws(GoferBrokeError) -> ListedDelta? {
            guard !Task.isCancelled else {
                throw GoferBrokeError(code: .cancelled, operation: "list values", reason: "the task was cancelled")
            }
            return try self.cursor.next()
        }
    }
}

extension GossipNode {
    /// Lists the current values of all members, including dead and departed ones. See ``DeltaListing`` for order and bounds.
    ///
    /// - Parameters:
    ///   - group: Only this group. Without it, everything that applications have set is listed.
    ///   - key: Only this key.
    ///   - owner: Only the values of this member.
    public func list(group: DeltaLabel? = nil, key: DeltaLabel? = nil, owner: String? = nil) -> DeltaListing {
        DeltaListing(cursor: ListCursor(handle: self.handle, filter: ChangeFilter(group: group, key: key), owner: owner))
    }
}

/// Merges the sorted key names of the owners, and reads each value when its turn comes.
struct ListCursor: Sendable {
    /// After so many values the owners' statuses are read again.
    private static let statusInterval = 4_096
    private static let shareCountMax = 256

    private let handle: NodeHandle
    private let filter: ChangeFilter
    private let owner: String?
    private let size: Int
    /// The owners at the start, sorted by name.
    private var owners: [(name: String, status: Member.Status)] = []
    /// One for each owner.
    private var cursors: [KeyCursor] = []
    /// A binary min-heap of the next name of each owner that has one.
    private var heads: [(name: SharedName, owner: Int)] = []
    private var hasStarted = false
    private var placeCount = 0

    /// The owners' pages share `size` bytes.
    init(handle: NodeHandle, filter: ChangeFilter, owner: String?, size: Int = KeyCursor.listingSize) {
        self.handle = handle
        self.filter = filter
        self.owner = owner
        self.size = size
    }

    mutating func next() throws(GoferBrokeError) -> ListedDelta? {
        if !self.hasStarted { try self.start() }
        while let head = self.heads.first {
            if let name = try self.cursors[head.owner].next(from: self.handle) {
                self.heads[0].name = name
            } else {
                self.heads.swapAt(0, self.heads.count - 1)
                self.heads.removeLast()
            }
            self.siftDown()
            self.placeCount += 1
            if self.placeCount % Self.statusInterval == 0 { self.refreshStatuses() }
            let owner = self.owners[head.owner]
            if let delta = self.handle.delta(lane: self.filter.lane, group: head.name.group, key: head.name.key, from: owner.name) {
                return ListedDelta(delta: delta, ownerStatus: owner.status)
            }
            guard self.handle.isOpen else { throw .closed("list values") }
        }
        return nil
    }

    private mutating func siftDown() {
        var parent = 0
        while 2 * parent + 1 < self.heads.count {
            var child = 2 * parent + 1
            if child + 1 < self.heads.count, self.heads[child + 1] < self.heads[child] { child += 1 }
            guard self.heads[child] < self.heads[parent] else { return }
            self.heads.swapAt(parent, child)
            parent = child
        }
    }

    private mutating func refreshStatuses() {
        self.owners = self.owners.map { [handle = self.handle] in ($0.name, handle.member(named: $0.name)?.status ?? $0.status) }
    }

    private mutating func start() throws(GoferBrokeError) {
        self.owners = try self.readOwners()
        self.cursors = []
        self.heads = []
        let filter = self.filter
        let pageSize = self.size / max(self.owners.count, 1)
        for (index, owner) in self.owners.enumerated() {
            var cursor = KeyCursor(.member(owner.name, filter.lane), group: filter.group, key: filter.key, pageSize: pageSize)
            if let name = try cursor.next(from: self.handle) { self.heads.append((name, index)) }
            self.cursors.append(cursor)
        }
        // Each page of a small table costs a walk, so it should have more than a few names.
        let laterSize = self.size / min(max(self.heads.count, 1), Self.shareCountMax)
        for head in self.heads { self.cursors[head.owner].pageSize = laterSize }
        // A sorted array is a heap.
        self.heads.sort { $0 < $1 }
        self.hasStarted = true
    }

    private func readOwners() throws(GoferBrokeError) -> [(name: String, status: Member.Status)] {
        let members = self.owner.map { self.handle.member(named: $0).map { [$0] } ?? [] } ?? self.handle.members()
        guard self.handle.isOpen else { throw .closed("list values") }
        if let owner, members.isEmpty {
            throw GoferBrokeError(code: .unknownNode, operation: "list values", reason: "no member is named \(owner.clientQuoted)")
        }
        return members.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.map { ($0.name, $0.status) }
    }
}
