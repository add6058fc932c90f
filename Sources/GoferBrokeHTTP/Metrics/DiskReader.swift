// SPDX-License-Identifier: Apache-2.0
// Reads the sizes of a data directory without letting a hung disk stop a scrape.

internal import Dispatch
internal import GoferBroke

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

struct DiskUsage: Sendable, Hashable {
    var journalBytes: Int
    var freeBytes: Double
    var totalBytes: Double
}

extension DiskUsage {
    /// Blocks for as long as the file system does. Nil if the directory or its journal cannot be examined.
    init?(directory: String) {
        var (journal, system) = (stat(), statvfs())
        guard stat(directory + "/journal", &journal) == 0, statvfs(directory, &system) == 0 else { return nil }
        let unit = Double(system.f_frsize)
        self.init(
            journalBytes: Int(clamping: journal.st_size),
            freeBytes: Double(system.f_bavail) * unit,
            totalBytes: Double(system.f_blocks) * unit
        )
    }
}

/// Runs one blocking read at a time outside the cooperative thread pool. Scrapes that overlap share it, so a hung disk holds one thread.
final class DiskReader: Sendable {
    private struct State {
        var isReading = false
        var lastID: UInt64 = 0
        var waiters: [UInt64: CheckedContinuation<DiskUsage?, Never>] = [:]
    }

    private let read: @Sendable () -> DiskUsage?
    private let queue = DispatchQueue(label: "goferbroke.metrics.disk")
    private let state = Mutex(State())

    init(read: @escaping @Sendable () -> DiskUsage?) {
        self.read = read
    }

    /// Nil if the read fails or has not ended after `patience`.
    func usage(patience: DispatchTimeInterval = .seconds(1)) async -> DiskUsage? {
        await withCheckedContinuation { continuation in
            let (id, wasReading) = self.state.withLock { state -> (UInt64, Bool) in
                defer { state.isReading = true }
                state.lastID += 1
                state.waiters[state.lastID] = continuation
                return (state.lastID, state.isReading)
            }
            if !wasReading { self.queue.async { self.finish(with: self.read()) } }
            DispatchQueue.global().asyncAfter(deadline: .now() + patience) {
                self.state.withLock { $0.waiters.removeValue(forKey: id) }?.resume(returning: nil)
            }
        }
    }

    private func finish(with usage: DiskUsage?) {
        let waiters = self.state.withLock { state in
            defer { state.waiters = [:] }
            state.isReading = false
            return state.waiters
        }
        for waiter in waiters.values {
            waiter.resume(returning: usage)
        }
    }
}
