// SPDX-License-Identifier: Apache-2.0
// Lists shared values for a client, in sorted order and with bounded memory.

/// It reads pages of key names as ``ListCursor`` does, and one value at a time.
struct SharedListCursor: Sendable {
    private let handle: NodeHandle
    private var names: KeyCursor
    private var hasMissedValue = false

    init(handle: NodeHandle, group: DeltaLabel?, key: DeltaLabel?) {
        self.handle = handle
        self.names = KeyCursor(.shared, group: group, key: key)
    }

    /// Whether the node was synced for every read so far.
    var isSynced: Bool { self.names.isSynced && !self.hasMissedValue }

    mutating func next() throws(GoferBrokeError) -> SharedEntry? {
        while let name = try self.names.next(from: self.handle) {
            do {
                if let entry = try self.handle.readShared(name) { return entry }
            } catch {
                guard error.code == .notSynced else { throw error }
                self.hasMissedValue = true
            }
        }
        return nil
    }
}
