// SPDX-License-Identifier: Apache-2.0
// How a node serves the verbs `announce`, `announce_renew`, `withdraw` and `report_health`.

extension ClientMessaging {
    private static let defaultLease = Duration.seconds(20)
    private static let outputSizeMax = 1_024
    /// About 35 years, so that no arithmetic overflows.
    private static let ageMax: UInt64 = 1 << 40

    func changeHolds(_ message: ClientRequestMessage, lease: Duration?, link: UInt64, access: ClientAccess) async throws(ClientFailure)
        -> [UInt8]
    {
        guard link != 0 else { throw ClientFailure(.badRequest, "\(message.verb.rawValue) needs a client connection") }
        let request = try Self.request(for: message, lease: lease ?? Self.defaultLease)
        let instances = try self.node().ownInstances
        let outcome: InstanceOutcome
        do {
            outcome = try await instances.perform(.client(request, link: link, access))
        } catch {
            throw ClientFailure(error)
        }
        if let instance = message.instance { return try ClientJSON.encode(["id": instance.instanceID]) }
        return try ClientJSON.encode(message.verb == .withdraw ? ["removed": outcome.hasEndedLastHold] : [:])
    }

    private static func request(for message: ClientRequestMessage, lease: Duration) throws(ClientFailure) -> InstanceRequest.Client {
        guard message.output == nil || message.health != nil else {
            throw ClientFailure(.badRequest, "announce takes \"output\" only together with \"health\"")
        }
        let output = String(decoding: (message.output ?? "").utf8.prefix(self.outputSizeMax), as: UTF8.self)
        let report = message.health.map { HealthReport(ServiceInstance.Health(rawValue: $0), output: output) }
        if let instance = message.instance { return .announce(instance, report, lease: lease, self.ages(in: message)) }
        guard let id = message.id.map(InstanceID.init) else { return .renew }
        return report.map { .report($0, id, check: message.checkID) } ?? .withdraw(id)
    }

    private static func ages(in message: ClientRequestMessage) -> InstanceRequest.Ages? {
        guard message.ageMilliseconds != nil || message.reportAgeMilliseconds != nil else { return nil }
        return InstanceRequest.Ages(
            announcement: .milliseconds(min(message.ageMilliseconds ?? 0, self.ageMax)),
            report: .milliseconds(min(message.reportAgeMilliseconds ?? 0, self.ageMax))
        )
    }
}
