// SPDX-License-Identifier: Apache-2.0
// Runs one health check once, and explains the result.

package import GoferBroke
package import GoferBrokeConfiguration
internal import GoferBrokeHTTP
package import Logging

/// A check that is ready to run. It has no thread, socket or process until it runs.
package struct CheckProbe: Sendable {
    private enum Action {
        case get(HTTPClient, path: String, server: Endpoint)
        case connect(HTTPClient, server: Endpoint)
        case command(CheckCommand)
    }

    private let service: String
    private let action: Action
    private let timeout: Duration
    private let logger: Logger

    /// Prepares a check. For an `https://` check, it reads the CA certificates.
    ///
    /// - Parameters:
    ///   - check: What to test.
    ///   - settings: The timeout, the TLS settings and the service's port.
    ///   - environment: The variables of an `exec:` check. `GOFER_SERVICE` and `GOFER_SERVICE_PORT` are added.
    ///   - logger: Gets a debug line for each run.
    /// - Throws: `invalidArgument` if the check needs the CA file and cannot use it.
    package init(_ check: ServiceCheck, settings: NodeConfiguration.Services, environment: [String: String], logger: Logger)
        throws(GoferBrokeError)
    {
        switch check.target {
        case .http(let host, let port, let path, let usesTLS):
            let client = HTTPClient(host: host, port: Int(port), tls: usesTLS ? try Self.tls(settings) : nil, timeout: settings.timeout)
            self.action = .get(client, path: path, server: Endpoint(host: host, port: port))
        case .tcp(let host, let port):
            let client = HTTPClient(host: host, port: Int(port), timeout: settings.timeout)
            self.action = .connect(client, server: Endpoint(host: host, port: port))
        case .exec(let command):
            var environment = environment
            environment["GOFER_SERVICE"] = check.service
            environment["GOFER_SERVICE_PORT"] = settings.ports[check.service].map { "\($0)" }
            self.action = .command(CheckCommand(command, environment: environment, timeout: settings.timeout))
        }
        (self.service, self.timeout, self.logger) = (check.service, settings.timeout, logger)
    }

    /// Runs the check. It returns within the timeout, and fails at once if the task is cancelled. It never blocks a thread.
    package func run() async -> CheckResult {
        let start = ContinuousClock.now
        let result = await self.result()
        self.logger.debug(
            "check ran",
            metadata: [
                "service": "\(self.service)", "passed": "\(result.passed)", "duration": "\(ContinuousClock.now - start)",
                "output": "\(result.output)",
            ]
        )
        return result
    }

    private func result() async -> CheckResult {
        switch self.action {
        case .get(let client, let path, let server):
            switch await client.get(path) {
            case .success(let response): Self.result(of: response)
            case .failure(let failure): self.result(of: failure, server: server)
            }
        case .connect(let client, let server):
            switch await client.connect() {
            case .success: CheckResult(passed: true, cause: "connected to \(server)")
            case .failure(let failure): self.result(of: failure, server: server)
            }
        case .command(let command): await command.run()
        }
    }

    private static func tls(_ settings: NodeConfiguration.Services) throws(GoferBrokeError) -> ClientTLS {
        guard settings.verifiesTLS else { return try .unverified() }
        return settings.tlsCAFile.isEmpty ? try .trustingSystem() : try .trusting(file: settings.tlsCAFile)
    }

    /// The status alone decides, even if the body is cut short.
    private static func result(of response: HTTPClient.Response) -> CheckResult {
        var cause = "HTTP status \(response.status)"
        // Following it would let the server choose which host the node connects to.
        if (300...399).contains(response.status), let location = response.header("Location") {
            cause += ", a redirect to \(String(location.unicodeScalars.prefix(200))), which checks do not follow"
        }
        return CheckResult(passed: (200...299).contains(response.status), cause: cause, quoting: response.body)
    }

    /// All members see the cause, so it leaves out the path, which may hold a secret.
    private func result(of failure: HTTPClient.Failure, server: Endpoint) -> CheckResult {
        let cause =
            switch failure {
            case .cannotConnect(let reason): "cannot connect to \(server): \(reason)"
            case .tls(let reason): "TLS with \(server) failed: \(reason)"
            case .timedOut: "\(server) did not answer within \(Quantity.text(self.timeout))"
            case .connectionLost: "\(server) closed the connection without an answer"
            case .notHTTP: "the answer of \(server) is not HTTP/1.x"
            case .tooLarge: "the headers from \(server) are larger than \(HTTPClient.responseSizeMax) bytes"
            case .cancelled: "the check was cancelled"
            }
        return CheckResult(passed: false, cause: cause)
    }
}
