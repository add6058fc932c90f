// SPDX-License-Identifier: Apache-2.0
// Resolves the host names of members and instances, so that no query waits for a name server.

internal import GoferBroke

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
    let runtime: (any NodeRuntime)?
    private let signal = NodeSignal()

    init(index: Mutex<DNSIndex>, resolver: @escaping DNSServer.Resolver, runtime: (any NodeRuntime)?) {
        (self.index, self.resolver, self.runtime) = (index, resolver, runtime)
    }

    /// Call it after the index has changed.
    func wake() {
        self.signal.raise()
    }

    /// Returns when the task is cancelled.
    func run() async {
        let start = ContinuousClock.now
        var schedules: [DNSHosts.Lookup: Schedule] = [:]
        while !Task.isCancelled {
            let lookups = self.index.withLock { $0.lookups }
            // New names get the earliest time, so they do not wait behind repetitions.
            schedules = Dictionary(uniqueKeysWithValues: lookups.map { ($0, schedules[$0] ?? Schedule(due: start)) })
            let now = ContinuousClock.now
            let failing = schedules.filter { !$0.value.hasResolved && $0.value.count >= Self.attemptsBeforeWarning }.map(\.key.host)
            self.report(failing)
            let due = schedules.filter { $0.value.due <= now }.sorted { $0.value.due < $1.value.due }.prefix(Self.parallelCount)
            guard !due.isEmpty else {
                // The problem lasts only while it is reported.
                await self.wait(until: (schedules.values.map(\.due) + (failing.isEmpty ? [] : [now + .seconds(1)])).min())
                continue
            }
            await withTaskGroup { group in
                for (lookup, schedule) in due { group.addTask { (lookup, await self.resolve(lookup, schedule)) } }
                for await (lookup, schedule) in group { schedules[lookup] = schedule }
            }
        }
    }

    private func resolve(_ lookup: DNSHosts.Lookup, _ previous: Schedule) async -> Schedule {
        var next = previous
        next.count += 1
        if let address = await self.resolver(lookup.host.text).flatMap(DNSAddress.init), !address.isWildcard {
            self.index.withLock { $0.resolve(lookup, to: address) }
            next.hasResolved = true
        }
        next.due = .now + .seconds(min(30, 1 << min(previous.count, 5)))
        return next
    }

    private func report(_ hosts: [DNSHosts.Host]) {
        guard !hosts.isEmpty else { return }
        let texts = Set(hosts.map { "\($0.text) of \(String(decoding: $0.member, as: UTF8.self))" }).sorted()
        self.runtime?.report(
            Problem.Code(rawValue: "dns_host_unresolved"),
            message: "a host name does not resolve, so DNS answers leave out its member or instance",
            detail: texts.prefix(3).joined(separator: ", ") + (texts.count > 3 ? " and \(texts.count - 3) more" : ""),
            advice: "make the name resolve on this host, or use an IP address in --advertise or --service",
            quietTime: .seconds(5)
        )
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
