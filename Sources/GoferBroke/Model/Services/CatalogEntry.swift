// SPDX-License-Identifier: Apache-2.0
// The catalog together with the instances that a pick can fall back to.

/// An instance that was offered when its node was last heard. The core decides which those are.
package struct LostInstance: Sendable {
    package var instance: ServiceInstance
    /// The time since its offer ended.
    package var age: Duration
}

/// The present state of an instance that has changed. One that has ended is neither listed nor lost.
package struct ChangedInstance: Sendable {
    package var node: String
    package var id: String
    var listed: ServiceInstance?
    var lost: LostInstance?
}

package enum CatalogEntry: Sendable {
    /// Only an instance of a dead member can also be lost.
    case listed(ServiceInstance, lost: LostInstance?)
    case unlisted(LostInstance)

    package var instance: ServiceInstance {
        switch self {
        case .listed(let instance, _): instance
        case .unlisted(let lost): lost.instance
        }
    }

    package var listed: ServiceInstance? {
        if case .listed(let instance, _) = self { instance } else { nil }
    }

    package var lost: LostInstance? {
        switch self {
        case .listed(_, let lost): lost
        case .unlisted(let lost): lost
        }
    }

    /// The listed ones come first, in their order. Of two lost ones with one key, the later counts.
    static func merging(_ instances: [ServiceInstance], with lost: [LostInstance]) -> [CatalogEntry] {
        guard !lost.isEmpty else { return instances.map { .listed($0, lost: nil) } }
        var rest = Dictionary(lost.map { (Self.key(of: $0.instance), $0) }) { $1 }
        var entries: [CatalogEntry] = []
        for instance in instances {
            let match = rest.removeValue(forKey: Self.key(of: instance))
            entries.append(.listed(instance, lost: instance.health == .dead ? match : nil))
        }
        return entries + rest.values.map { .unlisted($0) }
    }

    /// Bytes, as the core compares them.
    private static func key(of instance: ServiceInstance) -> [[UInt8]] {
        [Array(instance.node.utf8), Array(instance.id.utf8)]
    }
}
