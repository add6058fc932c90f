// SPDX-License-Identifier: Apache-2.0
// What an announcement may contain.

extension ClientInstance {
    /// Throws unless every ``GossipDiscovery`` can announce it.
    init(announcing definition: ServiceDefinition, health: ServiceInstance.Health? = nil) throws(GoferBrokeError) {
        let operation = "announce \(definition.service)"
        try definition.validate()
        try health?.checkAsReport(operation: operation)
        guard definition.checks.isEmpty, definition.warningWeight == nil else {
            let reason = "an announcement cannot have checks or a warning weight; use timeToLive and report its health"
            throw GoferBrokeError(code: .notSupported, operation: operation, reason: reason)
        }
        self.init(service: definition.service, port: definition.port, id: definition.id, address: definition.address)
        self.tags = definition.tags
        self.metadata = definition.metadata
        self.weight = definition.weight
        self.ttlMilliseconds = definition.timeToLive.map { UInt32(clamping: $0.clampedMilliseconds) }
    }
}
