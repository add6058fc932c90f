// SPDX-License-Identifier: Apache-2.0
// The flags of `gofer node` for services and checks.

internal import ArgumentParser
internal import GoferBrokeConfiguration

struct NodeServiceOptions: ParsableArguments {
    /// A flag that was given, and the key of the node document that it sets.
    struct Setting: Sendable, Equatable {
        var flag: String
        var key: String
        var value: String
    }

    @Option(
        help: ArgumentHelp(
            "A service instance, such as web=8000 or 'web=10.0.3.7:8000 id=web-2'. Can be repeated. See docs/build/SERVICES.md.",
            valueName: "name=port"
        )
    )
    var service: [String] = []
    @Option(
        help: ArgumentHelp(
            "A health check of an instance: an http://, https:// or tcp:// URL, exec:COMMAND or ttl:TIME. Can be repeated.",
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

    func settings() throws(CommandFailure) -> [Setting] {
        let given: [(flag: String, key: String, value: String?)] = [
            ("--service", "Services", self.service.isEmpty ? nil : ScriptHandler.joined(self.service)),
            ("--check", "Checks", self.check.isEmpty ? nil : ScriptHandler.joined(self.check)),
            ("--check-interval", "CheckInterval", self.checkInterval),
            ("--check-timeout", "CheckTimeout", self.checkTimeout),
            ("--check-failures", "CheckFailures", self.checkFailures),
            ("--check-successes", "CheckSuccesses", self.checkSuccesses),
            ("--check-tls-ca", "CheckCAFile", self.checkCAFile),
            ("--no-check-tls-verify", "CheckVerifyTLS", self.skipsVerification ? "false" : nil),
        ]
        return given.compactMap { flag, key, value in value.map { Setting(flag: flag, key: key, value: $0) } }
    }
}
