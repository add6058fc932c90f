// SPDX-License-Identifier: Apache-2.0
// Translates Consul's definitions of services and checks.

internal import GoferBroke
internal import GoferBrokeConfiguration

extension ConsulRegistry {
    static let nodeMaintenanceID = "_node_maintenance"
    static let serviceMaintenancePrefix = "_service_maintenance:"

    static func health(ofStatus status: String?) throws -> ServiceInstance.Health {
        switch status {
        case "passing": return .healthy
        case "warning": return .warning
        case "critical": return .failing
        default: throw ClientFailure(.badRequest, "Status must be passing, warning or critical, found \((status ?? "").quoted)")
        }
    }

    struct NewService {
        /// Without checks.
        var registration: ServiceRegistration
        var checks: [ConsulCheck]

        init(_ body: [UInt8]) throws {
            var fields = try Fields(body)
            guard let name = try fields.text("Name") else { throw ClientFailure(.badRequest, "a service needs a Name") }
            let (id, address) = (try fields.text("ID") ?? name, try fields.text("Address"))
            // Spring writes an IPv6 address in brackets.
            let host = address.map { Endpoint($0 + ":1")?.host ?? $0 }
            var new = ServiceRegistration(
                ServiceInstance.service(ofConsulName: name),
                port: try fields.number("Port"),
                id: id,
                address: host
            )
            (new.tags, new.metadata) = (try fields.texts("Tags"), try fields.textsByKey("Meta"))
            if new.service != name { new.metadata[ServiceInstance.consulNameKey] = name }
            if var weights = try fields.object("Weights") {
                // The catalog has no weight 0, which clients send when they set only the other one.
                let (passing, warning) = (try weights.number("Passing"), max(try weights.number("Warning"), 1))
                (new.weight, new.warningWeight) = (passing, warning == passing ? nil : warning)
                try weights.finish()
            }
            var given = try fields.objects("Checks")
            if let check = try fields.object("Check"), !check.isEmpty { given.insert(check, at: 0) }
            try fields.finish(ignoring: ["Locality", "Token"])
            self.registration = new
            self.checks = try given.enumerated().map { index, check in
                try ConsulRegistry.check(
                    check,
                    id: "service:\(id)" + (given.count > 1 ? ":\(index + 1)" : ""),
                    name: "Service '\(name)' check"
                )
            }
        }
    }

    /// `id` and `name` are the defaults.
    static func check(_ given: Fields, id defaultID: String, name: String) throws -> ConsulCheck {
        var fields = given
        let ids = (try fields.text("ID"), try fields.text("CheckID"))
        let id = ids.0 ?? ids.1 ?? defaultID
        guard !["serfHealth", nodeMaintenanceID].contains(id),
            ![serviceMaintenancePrefix, ConsulCheck.nativeMark].contains(where: { id.utf8.starts(with: $0.utf8) })
        else { throw ClientFailure(.badRequest, "the check id \(id.quoted) is reserved; choose another") }
        let (name, health) = (try fields.text("Name") ?? name, try health(ofStatus: fields.text("Status") ?? "critical"))
        // Programs ask for a few seconds and rely on Consul's minimum. Without it, one failed probe would remove them for good.
        let removal = try fields.milliseconds("DeregisterCriticalServiceAfter").map { max($0, 60_000) }
        var check = try Self.check(&fields)
        check.name = name
        check.removalMilliseconds = removal
        return ConsulCheck(check, id: id, health: health)
    }

    private static func check(_ fields: inout Fields) throws -> ServiceRegistration.Check {
        let (ttl, http, tcp) = (try fields.milliseconds("TTL"), try fields.text("HTTP"), try fields.text("TCP"))
        let (interval, timeout) = (try fields.milliseconds("Interval"), try fields.milliseconds("Timeout"))
        let (method, headers) = (try fields.text("Method"), try fields.listsByKey("Header"))
        let (successes, failures) = (try fields.number("SuccessBeforePassing"), max(try fields.number("FailuresBeforeCritical"), 1))
        let skipsVerification = try fields.flag("TLSSkipVerify")
        guard [0, failures].contains(try fields.number("FailuresBeforeWarning")) else {
            throw unsupported("FailuresBeforeWarning", "a check keeps its status until FailuresBeforeCritical is reached")
        }
        try fields.finish(ignoring: [
            "Notes", "ServiceID", "Token", "Shell", "OutputMaxSize", "DisableRedirects", "GRPCUseTLS", "H2PingUseTLS",
        ])
        var check: ServiceRegistration.Check
        switch (ttl, http, tcp, interval) {
        case (let ttl?, nil, nil, nil): return .init(.ttl(milliseconds: ttl))
        case (nil, let url?, nil, .some):
            guard ["http://", "https://"].contains(where: url.lowercased().hasPrefix) else {
                throw ClientFailure(.badRequest, "HTTP must be a URL that begins with http:// or https://")
            }
            check = .init(try self.target(url, field: "HTTP"))
            (check.method, check.headers) = (method?.uppercased(), headers.isEmpty ? nil : headers)
            (check.warningStatus, check.verifiesTLS) = (429, skipsVerification ? false : nil)
        case (nil, nil, let address?, .some):
            check = .init(try self.target("tcp://" + (address.hasPrefix(":") ? "localhost" : "") + address, field: "TCP"))
        default: throw ClientFailure(.badRequest, "a check needs either a TTL, or an Interval with one of HTTP and TCP")
        }
        (check.intervalMilliseconds, check.timeoutMilliseconds) = (interval.map { max($0, 1_000) }, timeout ?? 10_000)
        (check.successes, check.failures) = (Int(max(successes, 1)), Int(failures))
        return check
    }

    private static func target(_ text: String, field: String) throws -> ServiceCheck.Target {
        do { return try ServiceCheck.parse(target: text) } catch { throw ClientFailure(.badRequest, "\(field): \(error)") }
    }
}
