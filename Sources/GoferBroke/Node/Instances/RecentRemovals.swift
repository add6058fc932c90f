// SPDX-License-Identifier: Apache-2.0
// The instances that an operator has just removed, so that a strict removal can be repeated until the DNS servers have confirmed it.

struct RecentRemovals: Sendable {
    /// Each repetition begins it again.
    static let lifetime = Duration.seconds(3_600)
    /// Twice `GB_INSTANCES_MAX`. The oldest removals are dropped whole, because a part of one could be confirmed too early.
    private static let countMax = 10_000

    private var entries: [InstanceID: (instance: ServiceInstance, time: Duration)] = [:]

    /// A name is a service, or else an id.
    func instances(named name: String, now: Duration) -> [ServiceInstance] {
        let recent = self.entries.values.filter { now - $0.time < Self.lifetime }.map(\.instance)
        let ofService = recent.filter { $0.service == name.lowercased() }
        return ofService.isEmpty ? recent.filter { $0.key == InstanceID(name) } : ofService
    }

    mutating func add(_ instances: [ServiceInstance], now: Duration) {
        for instance in instances { self.entries[instance.key] = (instance, now) }
        let newestFirst = self.entries.values.map(\.time).sorted(by: >)
        let limit = max(newestFirst.dropFirst(Self.countMax).first ?? now - Self.lifetime, now - Self.lifetime)
        self.entries = self.entries.filter { $0.value.time > limit }
    }
}
