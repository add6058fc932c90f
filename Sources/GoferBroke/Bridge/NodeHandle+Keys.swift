// SPDX-License-Identifier: Apache-2.0
// Walks over a participant's keys without copying them or their values.

internal import CGoferBroke

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A group and a key in borrowed memory. It must not outlive the call that provides it.
struct BorrowedKey {
    let group: UnsafeBufferPointer<UInt8>
    let key: UnsafeBufferPointer<UInt8>

    /// Orders by the group's bytes, then by the key's. The sign is that of `memcmp`.
    func compare(_ other: BorrowedKey) -> Int {
        let order = Self.compare(self.group, other.group)
        return order != 0 ? order : Self.compare(self.key, other.key)
    }

    fileprivate static func compare(_ left: UnsafeBufferPointer<UInt8>, _ right: UnsafeBufferPointer<UInt8>) -> Int {
        if let leftBase = left.baseAddress, let rightBase = right.baseAddress {
            let order = memcmp(leftBase, rightBase, left.count < right.count ? left.count : right.count)
            if order != 0 { return Int(order) }
        }
        return left.count - right.count
    }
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
        let err = (group?.bytes ?? []).withUnsafeBufferPointer { wanted in
            withoutActuallyEscaping(body) { body in
                self.walk(KeyWalk(group: group == nil ? nil : wanted, body: body), of: participant, lane: lane)
            }
        }
        guard let err else { throw .closed(operation) }
        if err != GB_EUNKNOWN_NODE {
            try GoferBrokeError.check(err, operation)
        }
    }

    private func walk(_ walk: KeyWalk, of participant: String, lane: DeltaLane) -> gb_err? {
        var walk = walk
        return self.withCore { node in
            participant.slice.withUnsafeBufferPointer { name in
                withUnsafeMutablePointer(to: &walk) { walk in
                    gb_node_list(node, gb_slice(name), lane.rawValue, { KeyWalk.visit($0, $1) }, walk, nil)
                }
            }
        }
    }
}

private struct KeyWalk {
    let group: UnsafeBufferPointer<UInt8>?
    let body: (BorrowedKey) -> Void

    static func visit(_ user: UnsafeMutableRawPointer?, _ record: OpaquePointer?) -> Bool {
        guard let walk = user?.assumingMemoryBound(to: KeyWalk.self), let record else { return false }
        var view = gb_delta()
        gb_record_view(record, &view)
        let group = UnsafeBufferPointer(start: view.group.base, count: view.group.len)
        if let wanted = walk.pointee.group, BorrowedKey.compare(wanted, group) != 0 { return true }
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
