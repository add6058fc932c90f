// SPDX-License-Identifier: Apache-2.0
// The mistakes in a configuration of services that no single key shows.

package import GoferBroke
internal import GoferBrokeConfiguration

extension ConfiguredServices {
    /// Throws what must stop the node, and returns warnings.
    package func validate() throws(ClientFailure) -> [String] {
        let ids = Set(self.instances.keys.map { $0.text.lowercased() })
        var warnings = self.settings.instances.compactMap(Self.warning)
        for check in self.settings.checks {
            let name = check.service.quoted
            // It is probably a misspelling, which would leave the real instance unchecked.
            guard ids.contains(check.service) else {
                let advice = self.settings.instances.first { $0.service == check.service }.map {
                    "a check belongs to one instance; name its id, such as \($0.id.quoted)"
                }
                let cause = advice ?? "no such service; correct the name, or add the service"
                throw ClientFailure(.configuration, "there is a check for \(name), but \(cause)")
            }
            if let (other, isCertain) = check.checkInCommand(ofOneOf: ids) {
                let message = "the command that checks \(name) contains a check for \(other.quoted); \(ServiceCheck.listHint)"
                guard !isCertain else { throw ClientFailure(.configuration, message) }
                warnings.append(message)
            }
            if let option = check.optionAfterCommand {
                warnings.append("\(option.quoted) is part of the command that checks \(name); put options of the check before exec:")
            }
        }
        for registration in self.instances.values.map(self.addingChecks) {
            do { try registration.definition.validate() } catch { throw ClientFailure(.configuration, error.description) }
        }
        return warnings
    }

    /// Reads the CA file, if a check needs it.
    package func validateFiles() throws(GoferBrokeError) {
        if self.settings.checks.contains(where: { $0.target.kind == "https" }) { _ = try CheckProbe.tls(self.settings) }
    }

    /// `web=8000,weight=3` is two services.
    static func warning(about registration: ServiceRegistration) -> String? {
        guard ["id", "tag", "weight"].contains(registration.id), registration.port <= 1_000 else { return nil }
        return "\(registration.text) is read as a service; if it is an option, write \"NAME=PORT \(registration.text)\" with the quotes"
    }
}
