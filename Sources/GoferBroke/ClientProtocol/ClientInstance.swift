// SPDX-License-Identifier: Apache-2.0
// The field `instance` of the verb `announce`.

internal import GoferBrokeConfiguration

/// An instance as a client announces it.
package struct ClientInstance: Codable, Sendable, Hashable {
    package var service: String
    package var port: UInt16
    var id: String?
    var address: String?
    var tags: [String]?
    var metadata: [String: String]?
    var weight: UInt16?
    var ttlMilliseconds: UInt32?

    enum CodingKeys: String, CodingKey, CaseIterable {
        case service, port, id, address, tags, metadata, weight
        case ttlMilliseconds = "ttl_ms"
    }

    static let expected =
        "an object with service (a string) and port (1 to 65535), and optionally id and address (strings), "
        + "tags (an array of strings), metadata (an object of strings), weight (1 to 65535) and ttl_ms (a number)"

    /// The workers of one application get the same default, and two applications do not.
    package var instanceID: String {
        if let id, !id.isEmpty { return id }
        return [self.service.lowercased(), self.address ?? "", String(self.port)].filter { !$0.isEmpty }.joined(separator: "-")
    }

    /// What a check needs to know of it.
    var endpoint: ServiceRegistration {
        ServiceRegistration(
            self.service,
            port: self.port,
            id: self.instanceID,
            address: self.address?.isEmpty == false ? self.address : nil
        )
    }

    var definition: ServiceDefinition {
        ServiceDefinition(
            self.service,
            port: self.port,
            id: self.instanceID,
            address: self.address,
            tags: self.tags ?? [],
            metadata: self.metadata ?? [:],
            weight: self.weight ?? 1,
            timeToLive: self.ttlMilliseconds.map { .milliseconds($0) }
        )
    }
}

extension ServiceInstance.Health {
    func checkAsReport(operation: String) throws(GoferBrokeError) {
        guard ![.healthy, .warning, .starting, .failing].contains(self) else { return }
        throw GoferBrokeError(code: .invalidArgument, operation: operation, reason: "health must be healthy, warning, starting or failing")
    }
}
