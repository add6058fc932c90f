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
/// An iterator holds about 1 MB of key names and one value at a time. The listing is not a snapshot: a key that exists for the whole
/// iteration appears exactly once, and a key that is added or deleted meanwhile may be missing.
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

/// The core keeps keys unordered, so each page is one pass over them that keeps the smallest keys after the previous page.
struct ListCursor: Sendable {
    private let handle: NodeHandle
    private let filter: ChangeFilter
    private let owner: String?
    /// The owners at the time of the page, sorted by name.
    private var owners: [(name: String, status: Member.Status)] = []
    private var page = ListPage()
    private var index = 0
    private var hasMorePages = true

    init(handle: NodeHandle, filter: ChangeFilter, owner: String?) {
        self.handle = handle
        self.filter = filter
        self.owner = owner
    }

    mutating func next() throws(GoferBrokeError) -> ListedDelta? {
        while self.index < self.page.places.count || self.hasMorePages {
            guard self.index < self.page.places.count else {
                try self.readPage()
                continue
            }
            let place = self.page.places[self.index]
            self.index += 1
            let owner = self.owners[place.owner]
            if let delta = self.handle.delta(lane: self.filter.lane, group: place.group, key: place.key, from: owner.name) {
                return ListedDelta(delta: delta, ownerStatus: owner.status)
            }
            guard self.handle.isOpen else { throw .closed("list values") }
        }
        return nil
    }

    private mutating func readPage() throws(GoferBrokeError) {
        let last = self.page.places.last
        let lastOwner = last.map { self.owners[$0.owner].name } ?? ""
        let owners = try self.readOwners(isFirstPage: last == nil)
        let wantedKey = self.filter.key?.bytes
        var page = ListPage()
        for (index, owner) in owners.enumerated() {
            let isLaterOwner = lastOwner.utf8.lexicographicallyPrecedes(owner.name.utf8)
            func visit(_ key: BorrowedKey) {
                if let wantedKey, !key.key.elementsEqual(wantedKey) { return }
                let order = last?.compare(key) ?? -1
                if order < 0 || (order == 0 && isLaterOwner) { page.offer(key, owner: index) }
            }
            if let group = self.filter.group, let wantedKey {
                group.bytes.withUnsafeBufferPointer { group in
                    wantedKey.withUnsafeBufferPointer { visit(BorrowedKey(group: group, key: $0)) }
                }
            } else {
                try self.handle.forEachKey(of: owner.name, lane: self.filter.lane, group: self.filter.group, visit)
            }
        }
        page.trim()
        (self.owners, self.page, self.index, self.hasMorePages) = (owners, page, 0, page.ceiling != nil)
    }

    private func readOwners(isFirstPage: Bool) throws(GoferBrokeError) -> [(name: String, status: Member.Status)] {
        var members = self.handle.members()
        guard self.handle.isOpen else { throw .closed("list values") }
        if let owner {
            members.removeAll { NodeName($0.name) != NodeName(owner) }
            if members.isEmpty, isFirstPage {
                throw GoferBrokeError(code: .unknownNode, operation: "list values", reason: "no member is named \(owner.clientQuoted)")
            }
        }
        return members.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.map { ($0.name, $0.status) }
    }
}

/// A position in the sorted order.
struct ListPlace: Sendable {
    /// The group followed by the key, in one allocation.
    let name: [UInt8]
    let groupSize: Int
    let owner: Int

    var group: DeltaLabel { DeltaLabel(bytes: Array(self.name[..<self.groupSize])) }
    var key: DeltaLabel { DeltaLabel(bytes: Array(self.name[self.groupSize...])) }
    /// Its approximate memory in bytes.
    var size: Int { self.name.count + 72 }

    func compare(_ other: BorrowedKey) -> Int {
        self.withKey { $0.compare(other) }
    }

    func precedes(_ other: ListPlace) -> Bool {
        let order = other.withKey { self.compare($0) }
        return order != 0 ? order < 0 : self.owner < other.owner
    }

    private func withKey(_ body: (BorrowedKey) -> Int) -> Int {
        self.name.withUnsafeBufferPointer { name in
            body(BorrowedKey(group: .init(rebasing: name[..<self.groupSize]), key: .init(rebasing: name[self.groupSize...])))
        }
    }
}

/// The smallest of the offered keys, up to a size in bytes.
struct ListPage: Sendable {
    private static let sizeMax = 512 << 10

    private(set) var places: [ListPlace] = []
    /// The first place that did not fit.
    private(set) var ceiling: ListPlace?
    private var size = 0

    /// Owners must be offered in ascending order.
    mutating func offer(_ key: BorrowedKey, owner: Int) {
        if let ceiling, ceiling.compare(key) <= 0 { return }
        var name: [UInt8] = []
        name.reserveCapacity(key.group.count + key.key.count)
        name += key.group
        name += key.key
        let place = ListPlace(name: name, groupSize: key.group.count, owner: owner)
        self.places.append(place)
        self.size += place.size
        if self.size > 2 * Self.sizeMax { self.trim() }
    }

    /// Sorts the places and drops those that do not fit.
    mutating func trim() {
        self.places.sort { $0.precedes($1) }
        while self.size > Self.sizeMax, let last = self.places.popLast() {
            self.size -= last.size
            self.ceiling = last
        }
    }
}
