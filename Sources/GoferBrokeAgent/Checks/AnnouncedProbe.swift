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

    /// Behind NAT, the node's address is not one of this machine, so loopback stands in for it.
    private var hosts: [String] {
        if let address = self.instance.address { return [address] }
        let loopback = ["127.0.0.1", "::1"]
        guard let own = self.node.member(named: self.node.name)?.address?.host else { return loopback }
        return [own] + loopback.filter { $0 != own }
    }

    /// The first host that accepts the connection decides. If none does, the first one that may be used does.
    func run() async -> CheckResult {
        var failures: [CheckResult] = []
        for host in self.hosts {
            let result = await self.run(at: host)
            guard let obstacle = result.obstacle else { return result }
            failures.append(result)
            if obstacle == .other { break }
        }
        return failures.first { $0.obstacle != .notAllowed } ?? failures[0]
    }

    private func run(at host: String) async -> CheckResult {
        let check = self.check.check(host: host, port: self.instance.port)
        do {
            return try await CheckProbe(
                check,
                of: self.instance,
                settings: NodeConfiguration.Services().applying(check),
                networks: self.node.nodeConfiguration.consul.checkNetworks,
                environment: [:],
                logger: self.node.logger
            ).run()
        } catch {
            var result = CheckResult(passed: false, cause: "\(error)")
            result.couldNotStart = true
            return result
        }
    }
}
