// SPDX-License-Identifier: Apache-2.0
// The flags of `gofer node` for services, checks and DNS.

internal import ArgumentParser
internal import GoferBrokeConfiguration

struct NodeServiceOptions: ParsableArguments {
    /// A flag that was given, and the key of the node document that it sets.
    struct Setting: Sendable, Equatable {
        var flag: String
        var key: String
        var value: String
    }

    @Option(help: ArgumentHelp("A service on this node's address. Can be repeated. See docs/SERVICES.md.", valueName: "name=port"))
    var service: [String] = []
    @Option(
        help: ArgumentHelp(
            "A health check of a service: an http://, https:// or tcp:// URL, or exec:COMMAND. Can be repeated.",
            valueName: "name=check"
        )
    )
    var check: [String] = []
    @Option(help: ArgumentHelp("The time between two runs of a check (default: 2s).", valueName: "time")) var checkInterval: String?
    @Option(help: ArgumentHelp("A check that takes longer has failed (default: 2s).", valueName: "time")) var checkTimeout: String?
    @Option(help: ArgumentHelp("Failures in a row that withdraw a service (default: 2).", valueName: "n")) var checkFailures: String?
    @Option(help: ArgumentHelp("Successes in a row that offer a service (default: 1).", valueName: "n")) var checkSuccesses: String?
    @Option(
        name: .customLong("check-tls-ca"),
        help: ArgumentHelp("The authorities that HTTPS checks trust, instead of the system's.", valueName: "file"),
        completion: .file()
    )
    var checkCAFile: String?
    @Flag(name: .customLong("no-check-tls-verify"), help: "Let HTTPS checks accept any certificate.") var skipsVerification = false
    @Option(help: ArgumentHelp("Answers DNS queries for services and nodes. A port alone means 127.0.0.1.", valueName: "host:port"))
    var dns: String?
    @Option(help: ArgumentHelp("The domain of those names (default: gofer).", valueName: "domain")) var dnsDomain: String?
    @Option(name: .customLong("dns-ttl"), help: ArgumentHelp("How long resolvers may cache an answer (default: 0s).", valueName: "time"))
    var dnsTimeToLive: String?

    func settings() throws(CommandFailure) -> [Setting] {
        // DNS counts in seconds, so a bare number is not ambiguous here.
        let timeToLive = self.dnsTimeToLive.map { UInt32($0) == nil ? $0 : $0 + "s" }
        let given: [(flag: String, key: String, value: String?)] = [
            ("--service", "Services", self.service.isEmpty ? nil : ScriptHandler.joined(self.service)),
            ("--check", "Checks", self.check.isEmpty ? nil : ScriptHandler.joined(self.check)),
            ("--check-interval", "CheckInterval", self.checkInterval),
            ("--check-timeout", "CheckTimeout", self.checkTimeout),
            ("--check-failures", "CheckFailures", self.checkFailures),
            ("--check-successes", "CheckSuccesses", self.checkSuccesses),
            ("--check-tls-ca", "CheckCAFile", self.checkCAFile),
            ("--no-check-tls-verify", "CheckVerifyTLS", self.skipsVerification ? "false" : nil),
            ("--dns-domain", "DNSDomain", self.dnsDomain),
            ("--dns-ttl", "DNSTimeToLive", timeToLive),
        ]
        let address = try NodeHTTP.settings(of: self.dns, flag: "--dns", keyPrefix: "DNS", loopback: "127.0.0.1")
        return (given + address).compactMap { flag, key, value in value.map { Setting(flag: flag, key: key, value: $0) } }
    }
}
