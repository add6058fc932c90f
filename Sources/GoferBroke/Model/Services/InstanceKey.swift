// SPDX-License-Identifier: Apache-2.0
// What identifies a service instance to its followers.

/// What identifies an instance in `services_watch`, and the body of its event `deleted`.
package struct InstanceKey: Codable, Sendable, Hashable {
    package var service: String
    package var node: String
    /// The default is the service's name.
    package var id: String?

    package init(_ instance: ServiceInstance) {
        self.service = instance.service
        self.node = instance.node
        self.id = instance.id == instance.service ? nil : instance.id
    }

    /// Compares bytes, as the core does. Swift's strings would equate two spellings of an accent.
    package static func == (a: Self, b: Self) -> Bool {
        a.service == b.service && a.node.utf8.elementsEqual(b.node.utf8) && (a.id ?? "").utf8.elementsEqual((b.id ?? "").utf8)
    }
}

/// How long a follower remembers instances that the catalog no longer lists, and how many.
enum LostInstances {
    static let timeMax = Duration.seconds(3_600)
    static let countMax = 1_024
}
