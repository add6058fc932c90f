// SPDX-License-Identifier: Apache-2.0
// What a followed service knows of an instance, and how a pick chooses among such records.

typealias ServiceReplica = Replica<InstanceKeyAnswer, ServiceRecord>

struct ServiceRecord: Sendable {
    var instance: ServiceInstance
    /// False once the catalog has dropped it. It is then kept only as a fallback.
    var isListed = true
    /// When it stopped being offered, if the only cause was the loss of its node.
    var lostAt: Duration?

    func isLost(within time: Duration, at now: Duration) -> Bool {
        self.lostAt.map { now - $0 < min(time, LostInstances.timeMax) } ?? false
    }

    /// What remains of it when a new process of the node does not know it.
    func forgotten(at now: Duration) -> ServiceRecord? {
        guard self.lostAt != nil || self.instance.health.isOffered else { return nil }
        var record = ServiceRecord(instance: self.instance, isListed: false, lostAt: self.lostAt ?? now)
        record.instance.health = .dead
        return record
    }

    static func table(of instances: [ServiceInstance]) -> [InstanceKeyAnswer: ServiceRecord] {
        Dictionary(instances.map { (InstanceKeyAnswer($0), ServiceRecord(instance: $0)) }) { $1 }
    }
}

extension InstanceAnswer {
    func record(isListed: Bool = true, at now: Duration) -> ServiceRecord {
        ServiceRecord(instance: self.instance, isListed: isListed, lostAt: self.lostMilliseconds.map { now - .milliseconds($0) })
    }
}

extension ServiceReplica {
    /// The possible fallbacks, for the request of a new watch. The node cannot report the end of any others, so they are not carried over.
    func remember() -> [InstanceKeyAnswer] {
        let now = self.now()
        let fallbacks = self.state.read { $0.items }.compactMapValues { $0.forgotten(at: now)?.lostAt }
        let newestFirst = fallbacks.sorted { $0.value > $1.value }.map { $0.key }
        self.state.update { $0.deleted.formUnion(newestFirst.dropFirst(LostInstances.countMax)) }
        return Array(newestFirst.prefix(LostInstances.countMax))
    }

    /// Applies an element of `services_watch`.
    func take(event: String, _ payload: [UInt8], contact: NodeContact?, allowStale: Bool = false) throws {
        let now = self.now()
        switch event {
        case "set":
            let answer: InstanceAnswer = try ClientSession.decode(payload)
            self.set(try ClientSession.decode(payload), to: answer.record(at: now), amendsOutdated: allowStale)
        case "deleted":
            // Only the deletion of a lost instance has more fields than its key.
            let answer: InstanceAnswer? = try? ClientSession.decode(payload)
            let record = answer?.lostMilliseconds == nil ? nil : answer?.record(isListed: false, at: now)
            self.set(try ClientSession.decode(payload), to: record, amendsOutdated: allowStale)
            if record != nil { self.dropOldFallbacks(at: now) }
        case "synced":
            self.complete(contact: contact) { $0.forgotten(at: now) }
            self.dropOldFallbacks(at: now)
        default: break
        }
    }

    private func dropOldFallbacks(at now: Duration) {
        self.trim { records in
            records = records.filter { $0.value.isListed || $0.value.isLost(within: LostInstances.timeMax, at: now) }
            guard records.count > LostInstances.countMax else { return }
            let oldestFirst = records.filter { !$0.value.isListed }.sorted { $0.value.lostAt ?? now < $1.value.lostAt ?? now }
            for (key, _) in oldestFirst.dropLast(LostInstances.countMax) { records[key] = nil }
        }
    }
}

/// The arguments of one pick.
struct InstancePick {
    let service: String
    let tag: String?
    let fallback: Duration

    var notFound: GoferBrokeError {
        let condition = self.tag.map { " with the tag \($0.debugDescription)" } ?? ""
        let reason = "the service has no healthy instance\(condition)"
        return GoferBrokeError(code: .notFound, operation: "pick an instance of \(self.service)", reason: reason)
    }

    init(_ service: String, tag: String?, fallback: Duration) throws(GoferBrokeError) {
        guard fallback >= .zero else {
            throw GoferBrokeError(code: .invalidArgument, operation: "pick an instance of \(service)", reason: "the fallback is negative")
        }
        self.service = service
        self.tag = tag == "" ? nil : tag
        self.fallback = fallback
    }

    /// The clock is read only if no instance is offered.
    func choose(from records: [ServiceRecord], random: UInt64, now: () -> Duration) -> ServiceInstance? {
        let tagged = records.lazy.filter { self.hasTag($0.instance) }
        if let offered = Self.draw(from: tagged.filter(\.instance.health.isOffered), random: random) { return offered }
        guard self.fallback > .zero else { return nil }
        let now = now()
        var lost = Self.draw(from: tagged.filter { $0.isLost(within: self.fallback, at: now) }, random: random)
        lost?.isFallback = true
        return lost
    }

    private func hasTag(_ instance: ServiceInstance) -> Bool {
        guard let tag = self.tag else { return true }
        return instance.tags.contains { $0.utf8.elementsEqual(tag.utf8) }
    }

    /// By weight, from the node's zone if that has one.
    private static func draw(from records: some Collection<ServiceRecord>, random: UInt64) -> ServiceInstance? {
        let hasNear = records.contains { $0.instance.flags.contains(.inOwnZone) }
        let candidates = records.lazy.map(\.instance).filter { !hasNear || $0.flags.contains(.inOwnZone) }
        var rest = random.multipliedFullWidth(by: candidates.reduce(0) { $0 + UInt64($1.currentWeight) }).high
        for instance in candidates {
            if rest < instance.currentWeight { return instance }
            rest -= UInt64(instance.currentWeight)
        }
        return nil
    }
}
