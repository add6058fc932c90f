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
/// An iterator holds one value at a time, and a sorted index of key names: 512 KiB, and more out of 32 MiB that the listings of a
/// process share. The listing is not a snapshot: a key that exists for the whole iteration appears exactly once, and a key that is added
/// or deleted meanwhile may be missing.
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

/// Reads key names from a ``ListPage``, and each value when its turn comes.
struct ListCursor: Sendable {
    /// After so many values the owners' statuses are read again.
    private static let statusInterval = 4_096

    private let handle: NodeHandle
    private let filter: ChangeFilter
    private let owner: String?
    private let allowance: ListAllowance
    /// The owners at the time of the page, sorted by name.
    private var owners: [(name: String, status: Member.Status)] = []
    private var page = ListPage()
    private var placeCount = 0

    init(handle: NodeHandle, filter: ChangeFilter, owner: String?, allowance: ListAllowance = .process) {
        self.handle = handle
        self.filter = filter
        self.owner = owner
        self.allowance = allowance
    }

    mutating func next() throws(GoferBrokeError) -> ListedDelta? {
        while true {
            guard self.page.advance() else {
                if self.page.isLast { return nil }
                try self.readPage()
                continue
            }
            self.placeCount += 1
            if self.placeCount % Self.statusInterval == 0 { self.refreshStatuses() }
            let place = self.page.place
            let owner = self.owners[place.owner]
            if let delta = self.handle.delta(lane: self.filter.lane, group: place.group, key: place.key, from: owner.name) {
                return ListedDelta(delta: delta, ownerStatus: owner.status)
            }
            guard self.handle.isOpen else { throw .closed("list values") }
        }
    }

    private mutating func refreshStatuses() {
        self.owners = self.owners.map { [handle = self.handle] in ($0.name, handle.member(named: $0.name)?.status ?? $0.status) }
    }

    private mutating func readPage() throws(GoferBrokeError) {
        let last = self.placeCount == 0 ? nil : self.page.place
        let lastOwner = last.map { self.owners[$0.owner].name } ?? ""
        let owners = try self.readOwners(isFirstPage: last == nil)
        let wantedKey = self.filter.key?.bytes
        var builder = ListPage.Builder(allowance: self.allowance)
        for (index, owner) in owners.enumerated() {
            let isLaterOwner = lastOwner.utf8.lexicographicallyPrecedes(owner.name.utf8)
            func visit(_ key: BorrowedKey) {
                if let wantedKey, !key.key.elementsEqual(wantedKey) { return }
                let order = last?.compare(key) ?? -1
                if order < 0 || (order == 0 && isLaterOwner) { builder.offer(key, owner: index) }
            }
            if let group = self.filter.group, let wantedKey {
                // A filter can be longer than any key, and than a page can hold.
                guard group.bytes.count + wantedKey.count <= UInt16.max else { continue }
                group.bytes.withUnsafeBufferPointer { group in
                    wantedKey.withUnsafeBufferPointer { visit(BorrowedKey(group: group, key: $0)) }
                }
            } else {
                try self.handle.forEachKey(of: owner.name, lane: self.filter.lane, group: self.filter.group, visit)
            }
        }
        (self.owners, self.page) = (owners, builder.finish())
    }

    private func readOwners(isFirstPage: Bool) throws(GoferBrokeError) -> [(name: String, status: Member.Status)] {
        let members = self.owner.map { self.handle.member(named: $0).map { [$0] } ?? [] } ?? self.handle.members()
        guard self.handle.isOpen else { throw .closed("list values") }
        if let owner, members.isEmpty, isFirstPage {
            throw GoferBrokeError(code: .unknownNode, operation: "list values", reason: "no member is named \(owner.clientQuoted)")
        }
        return members.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }.map { ($0.name, $0.status) }
    }
}
