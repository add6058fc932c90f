// SPDX-License-Identifier: Apache-2.0
// Reads key names from the core's ordered index, a page at a time.

internal import CGoferBroke

/// The sorted names of one member's values, or of the shared values. A name's value may be gone when it is read.
struct KeyCursor: Sendable {
    enum Source: Sendable {
        case member(String, DeltaLane)
        case shared
    }

    /// The bytes that one listing spends on pages.
    static let listingSize = 256 << 10
    /// About what a name takes beyond its bytes.
    private static let nameOverhead = 96

    private let source: Source
    private let group: [UInt8]
    private let key: [UInt8]?
    var pageSize: Int
    private var page: [SharedName] = []
    private var position = 0
    private var isLastPage = false
    /// Whether the shared values were synced for every page so far.
    private(set) var isSynced = true

    /// A page has at least one name, whatever `pageSize` is.
    init(_ source: Source, group: DeltaLabel?, key: DeltaLabel?, pageSize: Int = KeyCursor.listingSize) {
        self.source = source
        self.group = group?.bytes ?? []
        self.key = key?.bytes
        self.pageSize = pageSize
        if group?.bytes.isEmpty == true {
            // The core reads an empty group as "all groups", but no value is in that group.
            self.isLastPage = true
        } else if case .member = source, let group, let key {
            self.page = [SharedName(group: group, key: key)]
            self.isLastPage = true
        }
    }

    /// An unknown member has no names.
    mutating func next(from handle: NodeHandle) throws(GoferBrokeError) -> SharedName? {
        if self.position == self.page.count, !self.isLastPage { try self.readPage(from: handle) }
        guard self.position < self.page.count else { return nil }
        self.position += 1
        return self.page[self.position - 1]
    }

    private mutating func readPage(from handle: NodeHandle) throws(GoferBrokeError) {
        var collector = Collector(wantedKey: self.key, isOneGroup: !self.group.isEmpty, room: max(self.pageSize, 1))
        var isSynced = true
        let source = self.source
        let err = self.withRequest(for: &collector) { request in
            handle.withCore { node -> gb_err in
                guard case .member(let name, let lane) = source else { return gb_bridge_read_shared_page(node, request, &isSynced) }
                return name.slice.withUnsafeBufferPointer { gb_bridge_read_page(node, gb_slice($0), lane.rawValue, request) }
            } ?? GB_ECLOSED
        }
        guard err != GB_ECLOSED else { throw .closed("list values") }
        if err != GB_EUNKNOWN_NODE { try GoferBrokeError.check(err, "list values") }
        self.page = collector.names
        self.position = 0
        self.isLastPage = collector.room > 0
        if !isSynced { self.isSynced = false }
    }

    private func withRequest(for collector: UnsafeMutablePointer<Collector>, _ body: (gb_bridge_page) -> gb_err) -> gb_err {
        let last = self.page.last ?? SharedName(group: "", key: "")
        let wanted = SharedName(group: DeltaLabel(bytes: self.group), key: DeltaLabel(bytes: self.key ?? []))
        return wanted.withC { group, prefix in
            last.withC { lastGroup, lastKey in
                let request = gb_bridge_page(
                    group: group,
                    prefix: prefix,
                    after_group: lastGroup,
                    after_key: lastKey,
                    visit: { user, group, key in user?.assumingMemoryBound(to: Collector.self).pointee.add(group, key) ?? false },
                    user: UnsafeMutableRawPointer(collector)
                )
                return body(request)
            }
        }
    }

    private struct Collector {
        let wantedKey: [UInt8]?
        let isOneGroup: Bool
        var room: Int
        var names: [SharedName] = []

        /// Adds the name if it is wanted. Returns whether the listing should continue to fill this page.
        mutating func add(_ group: gb_slice, _ key: gb_slice) -> Bool {
            // The core takes the wanted key as a prefix, so longer keys follow it in each group.
            if let wantedKey, key.len != wantedKey.count { return !self.isOneGroup }
            self.names.append(SharedName(group: DeltaLabel(bytes: group.bytes), key: DeltaLabel(bytes: key.bytes)))
            self.room -= group.len + key.len + KeyCursor.nameOverhead
            return self.room > 0
        }
    }
}
