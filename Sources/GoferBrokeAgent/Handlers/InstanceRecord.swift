// SPDX-License-Identifier: Apache-2.0
// A service instance as script handlers see it.

internal import GoferBroke

/// What a script learns about an instance. The optional fields are nil for their defaults, as in the files of release 0.3.
struct InstanceRecord: Sendable, Hashable, Codable {
    /// Bytes, because Swift considers some different names equal.
    struct ID: Sendable, Hashable, Codable {
        let member: [UInt8]
        let service: String
        let instance: [UInt8]

        var siblings: Siblings { Siblings(member: self.member, service: self.service) }
    }

    /// Stands for one member's instances of one service.
    struct Siblings: Sendable, Hashable {
        let member: [UInt8]
        let service: String
    }

    private static let goneHealth = "gone"

    var service: String
    var node: String
    /// The IP address, or the host name if that is not resolved.
    var address: String
    var port: UInt16
    /// The instance's health, or `gone` if it no longer exists.
    var health: String
    var output: String
    var instanceID: String?
    var weight: UInt16?
    /// The host name that was resolved to `address`.
    var hostName: String?

    var id: ID { ID(member: Array(self.node.utf8), service: self.service, instance: Array((self.instanceID ?? self.service).utf8)) }
    var host: String { self.hostName ?? self.address }
    var isGone: Bool { self.health == Self.goneHealth }
    var isOffered: Bool { ServiceInstance.Health(rawValue: self.health).isOffered }
    /// An instance that has ended keeps its address, because its host name may be gone from DNS.
    var needsAddress: Bool { !self.isGone && self.health != ServiceInstance.Health.dead.rawValue && !self.host.isEmpty }

    /// The record that reports the end of this instance.
    var gone: InstanceRecord {
        var record = self
        (record.health, record.output) = (Self.goneHealth, "")
        return record
    }

    func resolved(to address: String?) -> InstanceRecord {
        var record = self
        if let address, address != self.host { (record.hostName, record.address) = (self.host, address) }
        return record
    }
}

extension InstanceRecord {
    init(_ instance: ServiceInstance) {
        self.init(
            service: instance.service,
            node: instance.node,
            address: instance.host ?? "",
            port: instance.port,
            health: instance.health.rawValue,
            output: instance.output,
            instanceID: instance.id == instance.service ? nil : instance.id,
            weight: instance.currentWeight == 1 ? nil : instance.currentWeight
        )
    }
}
