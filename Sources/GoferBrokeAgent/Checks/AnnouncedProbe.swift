// SPDX-License-Identifier: Apache-2.0
// Runs the check of an announcement once, at the address that its instance has now.

internal import GoferBroke
internal import GoferBrokeConfiguration

struct AnnouncedProbe {
    private let check: AnnouncedCheck
    private let instance: ServiceRegistration
    private let node: GossipNode

    init(check: AnnouncedCheck, of instance: ServiceRegistration, on node: GossipNode) {
        self.check = check
        self.instance = instance
        self.node = node
    }

    /// It tries no second host after a refusal, because another program may have the same port there.
    func run() async -> CheckResult {
        if let address = self.instance.address { return await self.run(at: address) }
        let host = self.node.member(named: self.node.name)?.address?.host ?? "127.0.0.1"
        let result = await self.run(at: host)
        guard result.obstacle == .notAllowed else { return result }
        // Behind NAT, the node's address is not one of this machine, so loopback stands in for it.
        return await self.run(at: host.contains(":") ? "::1" : "127.0.0.1")
    }

    private func run(at host: String) async -> CheckResult {
        let check = self.check.check(host: host, port: self.instance.port)
        do {
            var result = try await CheckProbe(
                check,
                of: self.instance,
                settings: NodeConfiguration.Services().applying(check),
                networks: self.node.nodeConfiguration.consul.checkNetworks,
                serverName: self.check.serverName,
                environment: [:],
                logger: self.node.logger
            ).run()
            guard !result.passed else { return result }
            let note = self.check.hostNote(for: Endpoint(host: host, port: self.instance.port))
            result.output += note
            result.cause += note
            return result
        } catch {
            return CheckResult(notStarted: error)
        }
    }
}
