// SPDX-License-Identifier: Apache-2.0
// Finds the addresses of members that advertise a host name, so that no query waits for a name server.

internal import GoferBroke
internal import Logging

/// Resolves a name at once, then after 1, 2, 4, … seconds, and finally every 30, because the record of a host that has just started
/// may still be missing or old. A name that stops resolving keeps its last address.
struct DNSHostLookups: Sendable {
    private struct Schedule {
        var due: ContinuousClock.Instant
        var count = 0
        var hasResolved = false
    }

    private static let parallelCount = 4
    /// The attempt that comes about 7 seconds after the first.
    private static let attemptsBeforeWarning = 4

    let index: Mutex<DNSIndex>
    let resolver: DNSServer.Resolver
    let logger: Logger
    private let signal = NodeSignal()

    init(index: Mutex<DNSIndex>, resolver: @escaping DNSServer.Resolver, logger: Logger) {
        (self.index, self.resolver, self.logger) = (index, resolver, logger)
    }

    /// Call it after the index has changed.
    func wake() {
        self.signal.raise()
    }

    /// Returns when the task is cancelled.
    func run() async {
        let start = ContinuousClock.now
        var schedules: [DNSIndex.Lookup: Schedule] = [:]
        while !Task.isCancelled {
            let lookups = self.index.withLock { $0.lookups }
            // New names get the earliest time, so they do not wait behind repetitions.
            schedules = Dictionary(uniqueKeysWithValues: lookups.map { ($0, schedules[$0] ?? Schedule(due: start)) })
            let now = ContinuousClock.now
            let due = schedules.filter { $0.value.due <= now }.sorted { $0.value.due < $1.value.due }.prefix(Self.parallelCount)
            guard !due.isEmpty else {
                await self.wait(until: schedules.values.map(\.due).min())
                continue
            }
            await withTaskGroup { group in
                for (lookup, schedule) in due { group.addTask { (lookup, await self.resolve(lookup, schedule)) } }
                for await (lookup, schedule) in group { schedules[lookup] = schedule }
            }
        }
    }

    private func resolve(_ lookup: DNSIndex.Lookup, _ previous: Schedule) async -> Schedule {
        var next = previous
        next.count += 1
        if let address = await self.resolver(lookup.host).flatMap(DNSAddress.init) {
            self.index.withLock { $0.resolve(lookup, to: address) }
            next.hasResolved = true
        } else if !next.hasResolved, next.count == Self.attemptsBeforeWarning {
            self.logger.warning(
                "a member's host name does not resolve, so DNS answers leave the member out",
                metadata: ["member": "\(String(decoding: lookup.member, as: UTF8.self))", "host": "\(lookup.host)"]
            )
        }
        next.due = .now + .seconds(min(30, 1 << min(previous.count, 5)))
        return next
    }

    private func wait(until deadline: ContinuousClock.Instant?) async {
        let timer = deadline.map { deadline in
            Task {
                try await Task.sleep(until: deadline)
                self.signal.raise()
            }
        }
        _ = await self.signal.wait()
        timer?.cancel()
    }
}
