// SPDX-License-Identifier: Apache-2.0

internal import GoferBroke

/// One process of a node.
struct ProcessName {
    let place: NodePlace
    private let life: UInt32

    /// The present process.
    init(_ place: NodePlace) {
        self.place = place
        self.life = place.life
    }

    /// Whether it runs and has not begun to leave.
    var isStaying: Bool {
        self.place.life == self.life && self.place.isRunning && !self.place.isLeaving
    }
}

/// A write that a checker looks for on other nodes. Its value begins with a number, which grows with each write of the key.
struct TrackedWrite: CustomStringConvertible {
    enum Kind: String {
        case own, shared
    }

    let kind: Kind
    let writer: ProcessName
    let group: DeltaLabel
    let key: DeltaLabel
    let number: UInt64

    var description: String {
        "write \(self.number) of \(self.writer.place.name)'s \(self.kind.rawValue) value \(self.group):\(self.key)"
    }

    /// An own value may end with its process.
    var isInForce: Bool {
        self.kind == .shared || self.writer.isStaying
    }

    /// Whether the node has this write or a later one.
    func isHeld(by reader: NodePlace, now: UInt64) -> Bool {
        let bytes: [UInt8]? =
            switch self.kind {
            case .own: reader.engine?.delta(lane: .user, group: self.group, key: self.key, from: self.writer.place.name)?.bytes
            case .shared: try? reader.engine?.readShared(SharedName(group: self.group, key: self.key), now: reader.clock(now))?.bytes
            }
        return (bytes?.leadingNumber ?? 0) >= self.number
    }
}
