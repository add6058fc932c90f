// SPDX-License-Identifier: Apache-2.0
// What clients changed at run time, as it is stored.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// Release 0.3 reads only `added` and `drained`.
struct ServiceChanges: Codable, Sendable, Hashable {
    private var added: [String: UInt16] = [:]
    private var drained: [String] = []
    /// Those that `added` cannot describe.
    private var instances: [ServiceRegistration]?
    /// All rules, if `drained` does not say everything.
    private var drains: [ServiceDrain]?
    /// The names in rules that were made for instances of clients. Those rules outlast a start without such an instance.
    var awaited: [String]?

    init(_ registrations: [ServiceRegistration] = [], rules: [ServiceDrain] = [], drainedServices: [String] = []) {
        let others = registrations.filter { !$0.isSimple }.sorted { $0.id < $1.id }
        let isPlain = rules.allSatisfy { $0 == ServiceDrain(.service, name: $0.name) }
        self.added = Dictionary(registrations.filter(\.isSimple).map { ($0.id, $0.port) }) { $1 }
        self.drained = Set(isPlain ? rules.map(\.name) : drainedServices).sorted()
        (self.instances, self.drains) = (others.isEmpty ? nil : others, isPlain ? nil : rules)
    }

    var registrations: [ServiceRegistration] { self.added.map { ServiceRegistration($0.key, port: $0.value) } + (self.instances ?? []) }
    var rules: [ServiceDrain] { self.drains ?? self.drained.map { ServiceDrain(.service, name: $0) } }

    /// 1 if release 0.3 would offer the same instances. So a node that is drained for a downgrade can start.
    var version: Int {
        self.instances == nil && self.added.count <= TagList.countMax && !self.rules.contains { $0.scope == .instance } ? 1 : 2
    }

    var isValid: Bool { !self.added.values.contains(0) && self.registrations.allSatisfy { (try? $0.validateAsAdded()) != nil } }
}
