// SPDX-License-Identifier: Apache-2.0
// Walks over a participant's keys without copying them or their values.

internal import CGoferBroke

/// A group and a key in borrowed memory. It must not outlive the call that provides it.
struct BorrowedKey {
    let group: UnsafeBufferPointer<UInt8>
    let key: UnsafeBufferPointer<UInt8>
}

extension NodeHandle {
    /// Whether reads still reach the core. Once this is false, a read that finds nothing does not mean that the value is gone.
    var isOpen: Bool { self.withCore { _ in true } ?? false }

    /// Calls `body` for each key that has a value, in no particular order. An unknown participant has no keys.
    ///
    /// - Parameter group: Restricts the walk to one group.
    /// - Throws: `closed` or `outOfMemory`.
    func forEachKey(of participant: String, lane: DeltaLane, group: DeltaLabel?, _ body: (BorrowedKey) -> Void) throws(GoferBrokeError) {
        let operation = "list the values of \(participant)"
        // The core reads an empty group as "all groups", but no value is in that group.
        guard group?.bytes.isEmpty != true else { return }
        let err = (group?.bytes ?? []).withUnsafeBufferPointer { group in
            withoutActuallyEscaping(body) { body in
                self.walk(KeyWalk(body: body), of: participant, lane: lane, group: gb_slice(group))
            }
        }
        guard let err else { throw .closed(operation) }
        if err != GB_EUNKNOWN_NODE {
            try GoferBrokeError.check(err, operation)
        }
    }

    private func walk(_ walk: KeyWalk, of participant: String, lane: DeltaLane, group: gb_slice) -> gb_err? {
        var walk = walk
        return self.withCore { node in
            participant.slice.withUnsafeBufferPointer { name in
                withUnsafeMutablePointer(to: &walk) { walk in
                    gb_node_list_prefix(node, gb_slice(name), lane.rawValue, group, gb_slice(), { KeyWalk.visit($0, $1) }, walk, nil)
                }
            }
        }
    }
}

private struct KeyWalk {
    let body: (BorrowedKey) -> Void

    static func visit(_ user: UnsafeMutableRawPointer?, _ record: OpaquePointer?) -> Bool {
        guard let walk = user?.assumingMemoryBound(to: KeyWalk.self), let record else { return false }
        var view = gb_delta()
        gb_record_view(record, &view)
        let group = UnsafeBufferPointer(start: view.group.base, count: view.group.len)
        walk.pointee.body(BorrowedKey(group: group, key: UnsafeBufferPointer(start: view.key.base, count: view.key.len)))
        return true
    }
}

extension NodeHandle {
    /// How far the node's own user values have come, after everything that the loop was doing at the call.
    func ownProgress() async throws(GoferBrokeError) -> OwnProgress {
        try await self.onLoop("watch") {
            OwnProgress(name: self.name, generation: self.generation, version: self.withCore(gb_bridge_own_version) ?? 0)
        }
    }
}
