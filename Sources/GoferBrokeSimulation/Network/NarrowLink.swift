// SPDX-License-Identifier: Apache-2.0

/// One direction of a host's slow link. As with TCP, the busy streams share it, so a heartbeat does not wait for another stream's backlog.
struct NarrowLink {
    let bytesPerSecond: UInt64
    /// When each busy stream has sent all that it was given.
    private var freeAt: [StreamName: UInt64] = [:]

    init(bytesPerSecond: UInt64) {
        precondition(bytesPerSecond > 0)
        self.bytesPerSecond = bytesPerSecond
    }

    /// When a packet that is sent at `time` has passed the link. Both times are in microseconds.
    mutating func pass(_ size: Int, of stream: StreamName, at time: UInt64) -> UInt64 {
        self.freeAt = self.freeAt.filter { $0.value > time }
        let begin = self.freeAt[stream] ?? time
        let sharerCount = 1 + self.freeAt.count { $0.key != stream && $0.value > begin }
        let end = begin + UInt64(size * sharerCount) * 1_000_000 / self.bytesPerSecond
        self.freeAt[stream] = end
        return end
    }
}
