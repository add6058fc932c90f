// SPDX-License-Identifier: Apache-2.0
// Lists shared values for a client, in sorted order and with bounded memory.

/// It reads pages of key names as ``ListCursor`` does, and one value at a time.
struct SharedListCursor: Sendable {
    private let handle: NodeHandle
    private let group: DeltaLabel?
    private let key: [UInt8]?
    private var page = ListPage()
    private var index = 0
    private var hasMorePages = true
    /// Whether the node was synced for every page so far.
    private(set) var isSynced = true

    init(handle: NodeHandle, group: DeltaLabel?, key: DeltaLabel?) {
        (self.handle, self.group, self.key) = (handle, group, key?.bytes)
    }

    mutating func next() throws(GoferBrokeError) -> SharedEntry? {
        while self.index < self.page.places.count || self.hasMorePages {
            guard self.index < self.page.places.count else {
                try self.readPage()
                continue
            }
            let place = self.page.places[self.index]
            self.index += 1
            do {
                if let entry = try self.handle.readShared(SharedName(group: place.group, key: place.key)) { return entry }
            } catch {
                guard error.code == .notSynced else { throw error }
                self.isSynced = false
            }
        }
        return nil
    }

    private mutating func readPage() throws(GoferBrokeError) {
        let (last, wanted) = (self.page.places.last, self.key)
        var page = ListPage()
        let isSynced = try self.handle.forEachSharedKey(group: self.group) { key in
            if let wanted, !key.key.elementsEqual(wanted) { return }
            if last?.compare(key) ?? -1 < 0 { page.offer(key, owner: 0) }
        }
        page.trim()
        (self.page, self.index, self.hasMorePages) = (page, 0, page.ceiling != nil)
        if !isSynced { self.isSynced = false }
    }
}
