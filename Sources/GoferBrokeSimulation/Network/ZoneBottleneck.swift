// SPDX-License-Identifier: Apache-2.0

/// The links between zones. All connections from one zone to another wait in one queue, which drops nothing.
struct ZoneBottleneck {
    private struct Direction: Hashable {
        var from: String?
        var to: String?
    }

    /// In each direction.
    let bytesPerSecond: UInt64
    /// In all directions together.
    private(set) var bytesCrossed: UInt64 = 0
    /// In nanoseconds, so that small packets are not rounded to nothing.
    private var freeAt: [Direction: UInt64] = [:]

    init(bytesPerSecond: UInt64) {
        precondition(bytesPerSecond > 0)
        self.bytesPerSecond = bytesPerSecond
    }

    /// When a packet that leaves its host at `time` has passed the link. Both times are in microseconds.
    mutating func pass(_ size: Int, from: String?, to: String?, at time: UInt64) -> UInt64 {
        guard from != to else { return time }
        let direction = Direction(from: from, to: to)
        let begin = max(time * 1_000, self.freeAt[direction, default: 0])
        let end = begin + UInt64(size) * 1_000_000_000 / self.bytesPerSecond
        self.freeAt[direction] = end
        self.bytesCrossed += UInt64(size)
        return end / 1_000
    }
}
