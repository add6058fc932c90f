// SPDX-License-Identifier: Apache-2.0
// Changes of a node's own values that depend on their state, each in one step.

struct ValueUpdater: Sendable {
    let handle: NodeHandle
    /// Held while `update` compares and sets a value. No other lock is taken inside it.
    private let updating = Mutex(())
    /// Held while `withValue` counts and writes a key. No other lock is taken inside it.
    private let held = Mutex(HeldKeys())

    init(handle: NodeHandle) {
        self.handle = handle
    }

    /// Returns false, and changes nothing, if the key's bytes differ from `expected`.
    func set(group: DeltaLabel, key: DeltaLabel, type: DeltaValueType, bytes: [UInt8], timeToLive: UInt64, ifStill expected: [UInt8]?)
        throws(GoferBrokeError) -> Bool
    {
        try self.updating.withLock { _ throws(GoferBrokeError) -> Bool in
            guard self.handle.delta(lane: .user, group: group, key: key, from: self.handle.name)?.bytes == expected else { return false }
            try self.handle.set(lane: .user, group: group, key: key, type: type, bytes: bytes, timeToLive: timeToLive)
            return true
        }
    }

    func hold(group: DeltaLabel, key: DeltaLabel, type: DeltaValueType, bytes: [UInt8]) throws(GoferBrokeError) {
        try self.held.withLock { held throws(GoferBrokeError) in
            try self.handle.set(lane: .user, group: group, key: key, type: type, bytes: bytes, timeToLive: 0, kind: .transient)
            held.hold(group: group, key: key)
        }
    }

    func release(group: DeltaLabel, key: DeltaLabel) throws(GoferBrokeError) {
        try self.held.withLock { held throws(GoferBrokeError) in
            try held.release(group: group, key: key) { () throws(GoferBrokeError) in
                try self.handle.delete(lane: .user, group: group, key: key)
            }
        }
    }
}
