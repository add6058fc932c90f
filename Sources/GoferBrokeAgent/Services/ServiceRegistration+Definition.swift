// SPDX-License-Identifier: Apache-2.0
// What the catalog gets for a registration.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension ServiceRegistration {
    /// Its checks are in the same order, and are `starting`.
    var definition: ServiceDefinition {
        var definition = ServiceDefinition(self.service, port: self.port, id: self.id, address: self.address, tags: self.tags)
        (definition.metadata, definition.weight, definition.warningWeight) = (self.metadata, self.weight, self.warningWeight)
        definition.hasNoPort = self.port == 0
        definition.checks = self.checks.enumerated().map { index, given in
            let kind = given.target.kind
            let number = self.checks[...index].count { $0.target.kind == kind }
            var check = ServiceInstance.Check(id: given.id ?? (number == 1 ? kind : "\(kind)-\(number)"))
            (check.name, check.kind, check.grace) = (given.name ?? "", kind, .milliseconds(given.graceMilliseconds ?? 0))
            if case .ttl(let milliseconds) = given.target { check.timeToLive = .milliseconds(milliseconds) }
            return check
        }
        return definition
    }

    /// For a registration that does not come from the configuration.
    func validateAsAdded() throws(GoferBrokeError) {
        try self.definition.validate()
        let isNamed = !self.id.isEmpty && self.service == self.service.lowercased()
        let reason = isNamed ? self.checks.compactMap(\.reasonToRefuseFromClient).first : "expected an id, and a service in lower case"
        if let reason { throw GoferBrokeError(code: .invalidArgument, operation: "add \(self.id.quoted)", reason: reason) }
    }
}
