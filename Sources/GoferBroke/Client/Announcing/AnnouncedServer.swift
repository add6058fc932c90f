// SPDX-License-Identifier: Apache-2.0
// Ties an announcement to the life cycle of a server.

public import Logging
public import ServiceLifecycle

extension GossipDiscovery {
    /// A service that runs `server`, and announces it once its TCP port accepts connections.
    ///
    /// At a graceful shutdown, it withdraws the instance, waits for the settle time, and only then shuts the server down. List it after
    /// the client or node. It logs an error if the server listens only on loopback while the instance has another address.
    /// If the announcement is refused, it shuts the server down and throws.
    ///
    /// - Parameters:
    ///   - server: For example, a Hummingbird application. Do not list it in the group as well.
    ///   - definition: The instance. It cannot have a time to live, because this service reports no health.
    ///   - localPort: Where the server listens, if a container maps that to the definition's port.
    ///   - logger: Gets the reports about the port.
    public func announcing(
        _ server: any Service,
        as definition: ServiceDefinition,
        localPort: UInt16? = nil,
        logger: Logger = Logger(label: "goferbroke")
    ) -> any Service {
        let port = LocalPort(number: localPort ?? definition.port, announcedHost: definition.address)
        let announcer = Announcer(discovery: self, definition: definition, port: port, logger: logger)
        // A group stops its services from last to first.
        let services: [ServiceGroupConfiguration.ServiceConfiguration] = [
            .init(service: server, successTerminationBehavior: .gracefullyShutdownGroup),
            .init(service: announcer, failureTerminationBehavior: .gracefullyShutdownGroup),
        ]
        return ServiceGroup(configuration: .init(services: services, logger: logger))
    }
}

private struct Announcer: Service {
    /// How long a server may take to listen before that is logged.
    private static let patience = Duration.seconds(10)

    let discovery: any GossipDiscovery
    let definition: ServiceDefinition
    let port: LocalPort
    let logger: Logger

    func run() async throws {
        try self.validate()
        guard await cancelWhenGracefulShutdown({ await self.waitForPort() }) else { return }
        // A shutdown does not interrupt this call: the node may have the instance already, and it must then settle.
        let announcement = try await self.discovery.announce(self.definition, health: nil)
        await cancelWhenGracefulShutdown { await self.checkAddress(of: announcement) }
        try? await gracefulShutdown()
        let stopped = ContinuousClock.now
        await announcement.withdraw()
        // That call waits only in the last process that holds the instance, but callers reach the others too.
        try? await Task.sleep(until: stopped + announcement.backend.settleTime, clock: .continuous)
    }

    private func validate() throws(GoferBrokeError) {
        let id = try ClientInstance(announcing: self.definition).instanceID
        guard self.definition.timeToLive != nil else { return }
        let reason = "nothing would renew its time to live; remove that, or call announce and report its health"
        throw GoferBrokeError(code: .invalidArgument, operation: "announce \(id)", reason: reason)
    }

    /// Returns false if the task is cancelled first.
    private func waitForPort() async -> Bool {
        if await ClientSession.within(Self.patience, { await self.port.waitUntilOpen() }) { return true }
        guard !Task.isCancelled else { return false }
        self.logger.warning(
            "the server's port accepts no connections yet, so it is not announced",
            metadata: ["service": "\(self.definition.service)", "port": "\(self.port.number)"]
        )
        return await self.port.waitUntilOpen()
    }

    private func checkAddress(of announcement: Announcement) async {
        guard let host = await self.host(of: announcement), await self.port.isHidden(fromCallersOf: host) else { return }
        self.logger.error(
            "the server listens only on loopback, but its instance has another address; listen on 0.0.0.0",
            metadata: ["id": "\(announcement.id)", "address": "\(host)", "port": "\(self.port.number)"]
        )
    }

    /// Waits for a node that is away.
    private func host(of announcement: Announcement) async -> String? {
        if let address = self.definition.address, !address.isEmpty { return address }
        while !Task.isCancelled {
            do {
                return try await announcement.backend.nodeHost()
            } catch {
                self.logger.debug("cannot read the node's address", metadata: ["error": "\(error)"])
                guard [.noNode, .connectionLost, .timedOut, .busy].contains(error.code) else { return nil }
                try? await Task.sleep(for: ReconnectBackoff.slow)
            }
        }
        return nil
    }
}
