// SPDX-License-Identifier: Apache-2.0
// Lists shared values for a client, in sorted order and with bounded memory.

/// It reads pages of key names as ``ListCursor`` does, and one value at a time.
struct SharedListCursor: Sendable {
    private let handle: NodeHandle
    private let group: DeltaLabel?
    private let key: [UInt8]?
    private var page = ListPage()
    private var hasStarted = false
    /// Whether the node was synced for every page so far.
    private(set) var isSynced = true

    init(handle: NodeHandle, group: DeltaLabel?, key: DeltaLabel?) {
        (self.handle, self.group, self.key) = (handle, group, key?.bytes)
    }

    mutating func next() throws(GoferBrokeError) -> SharedEntry? {
        while true {
            guard self.page.advance() else {
                if self.page.isLast { return nil }
                try self.readPage()
                continue
            }
            let place = self.page.place
            do {
                if let entry = try self.handle.readShared(SharedName(group: place.group, key: place.key)) { return entry }
            } catch {
                guard error.code == .notSynced else { throw error }
                self.isSynced = false
            }
        }
    }

    private mutating func readPage() throws(GoferBrokeError) {
        let (last, wanted) = (self.hasStarted ? self.page.place : nil, self.key)
        var builder = ListPage.Builder()
        let isSynced = try self.handle.forEachSharedKey(group: self.group) { key in
            if let wanted, !key.key.elementsEqual(wanted) { return }
            if last?.compare(key) ?? -1 < 0 { builder.offer(key, owner: 0) }
        }
        (self.page, self.hasStarted) = (builder.finish(), true)
        if !isSynced { self.isSynced = false }
    }
}
