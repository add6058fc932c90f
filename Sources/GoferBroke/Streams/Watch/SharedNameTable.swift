// SPDX-License-Identifier: Apache-2.0
// The names of watched shared keys, stored once for all watchers with the same filter.

/// A name keeps its slot while any watcher holds it, also after the core has purged the key.
final class SharedNameTable: Sendable {
    private struct State {
        var keys = KeyTable()
        /// By slot.
        var holdCounts: [UInt32] = []
    }

    /// The loop's thread takes it too, so it is held for one key at a time.
    private let state = Mutex(State())

    /// Returns the name's slot. Each call needs one ``release(_:)``.
    func hold(_ name: SharedName) -> Int {
        let key = OwnedKey(owner: "", group: name.group, key: name.key)
        return self.state.withLock { state in
            let slot = state.keys.slot(of: key) ?? state.keys.insert(key)
            if slot == state.holdCounts.count { state.holdCounts.append(0) }
            state.holdCounts[slot] += 1
            return slot
        }
    }

    func release(_ slot: Int) {
        self.state.withLock { state in
            state.holdCounts[slot] -= 1
            if state.holdCounts[slot] == 0 { state.keys.remove(slot) }
        }
    }

    func name(at slot: Int) -> SharedName {
        let key = self.state.withLock { $0.keys.key(at: slot) }
        return SharedName(group: key.group, key: key.key)
    }

    var count: Int { self.state.withLock { state in state.holdCounts.count { $0 > 0 } } }
}

/// The tables of one node.
final class SharedNameTables: Sendable {
    struct Filter: Hashable {
        var group: DeltaLabel?
        var key: DeltaLabel?
    }

    private let tables = Mutex<[Filter: (table: SharedNameTable, userCount: Int)]>([:])

    /// Each call needs one ``close(_:)``.
    func open(_ filter: Filter) -> SharedNameTable {
        self.tables.withLock { tables in
            let table = tables[filter]?.table ?? SharedNameTable()
            tables[filter, default: (table, 0)].userCount += 1
            return table
        }
    }

    /// Returns whether the table has other users.
    func close(_ filter: Filter) -> Bool {
        self.tables.withLock { tables in
            tables[filter]?.userCount -= 1
            if tables[filter]?.userCount == 0 { tables[filter] = nil }
            return tables[filter] != nil
        }
    }
}
