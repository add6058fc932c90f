// SPDX-License-Identifier: Apache-2.0
// A service instance that lasts as long as the application.

public import ServiceLifecycle

/// How a client, a node or the stand-in keeps one instance announced.
protocol AnnouncementBackend: Sendable {
    var id: String { get }
    /// How long callers may still come, in real time, after the withdrawal has begun.
    var settleTime: Duration { get }
    func report(_ report: HealthReport) async throws(GoferBrokeError)
    func withdraw() async
    /// The host of an instance that has no address of its own.
    func nodeHost() async throws(GoferBrokeError) -> String?
}

/// An instance that is kept announced. Releasing it changes nothing.
///
/// In a `ServiceGroup`, list it after your server. A graceful shutdown then withdraws it before the server stops.
public final class Announcement: Service {
    static let defaultSettleTime = Duration.seconds(1)

    /// The instance's id.
    public let id: String
    let backend: any AnnouncementBackend

    init(_ backend: some AnnouncementBackend) {
        self.id = backend.id
        self.backend = backend
    }

    /// Reports `healthy`, `warning`, `starting` or `failing`, and renews the time to live. All members can read `output`.
    ///
    /// While the node is away, this returns at once, and the last report is sent after the reconnect.
    public func report(_ health: ServiceInstance.Health, output: String = "") async throws(GoferBrokeError) {
        try health.checkAsReport(operation: "report the health of \(self.id)")
        try await self.backend.report(HealthReport(health, output: output))
    }

    /// Ends this hold. If that removes the instance, it returns after the settle time, when callers have turned away.
    ///
    /// It waits within the timeout for a node that is away, because a restarting node's instances stay offered.
    /// Cancelling the task shortens neither wait, except in a simulation.
    public func withdraw() async {
        await self.backend.withdraw()
    }

    /// Waits for a graceful shutdown or cancellation, and then withdraws the instance.
    public func run() async throws {
        await GracefulShutdown.wait()
        await self.withdraw()
    }
}

extension AnnouncementBackend {
    var settleTime: Duration { .zero }

    var withdrawnError: GoferBrokeError {
        GoferBrokeError(code: .closed, operation: "report the health of \(self.id)", reason: "it was withdrawn")
    }
}
