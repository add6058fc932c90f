// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeAgent
import Testing

@Suite struct ServiceSettingsTests {
    private func configuration(_ values: [String: String]) throws -> NodeConfiguration {
        try ConfigurationLayers<NodeConfiguration>(flags: values).resolved().configuration
    }

    @Test func theWaitForADeadDNSServerGrowsWithTheDetectorsTimes() {
        func wait(_ change: (inout ClusterConfiguration) -> Void) -> Duration {
            var cluster = ClusterConfiguration()
            change(&cluster)
            return NodeServices.lateVerdictTime(in: cluster)
        }
        #expect(wait { _ in } == .seconds(30))
        #expect(wait { $0.nodeFaultyAfter = .seconds(1) } == .seconds(30))
        for time in [\ClusterConfiguration.nodeFaultyAfter, \.suspicionTime, \.heartbeatInterval, \.phiAcceptablePause] {
            #expect(wait { $0[keyPath: time] = .seconds(60) } > .seconds(90))
        }
    }

    /// Each + or - is a result, and each letter is the first of the health after it.
    @Test(arguments: [("++--+-++", "shhhhhhh"), ("+-+---+-++", "sssssffffh"), ("++----", "shhhff")])
    func resultsInARowChangeTheState(results: String, expected: String) throws {
        var (streak, state) = (CheckStreak(failures: 3, successes: 2), ServiceInstance.Health.starting)
        let seen = results.map { result in
            let health: ServiceInstance.Health = result == "+" ? .healthy : .failing
            if streak.add(health) { state = health }
            return state.rawValue.prefix(1)
        }
        #expect(seen.joined() == expected)
    }

    @Test func anEntryKeepsAnyText() throws {
        var instance = ServiceRegistration("web", port: 80, id: "host:Web 1", address: "fd00::1")
        (instance.tags, instance.metadata, instance.weight) = (["a,b;c", "rule=Host(\"x\") || 'y' \\"], ["Key": "", "b": " = "], 7)
        #expect(try ServiceRegistration.parse([instance.text]) == [instance])
    }

    @Test(
        arguments: [
            ("web=HTTP://h", .http(host: "h", port: 80, path: "/", usesTLS: false)),
            ("web = https://[::1]?a=b,c#d", .http(host: "::1", port: 443, path: "/?a=b,c", usesTLS: true)),
            ("web=http://h/?a=1;next=http://x/", .http(host: "h", port: 80, path: "/?a=1;next=http://x/", usesTLS: false)),
            ("web=tcp://[::1]:5/", .tcp(host: "::1", port: 5)),
            ("web=exec:a=1, b", .exec("a=1, b")),
        ] as [(String, ServiceCheck.Target)]
    )
    func checksAreRead(text: String, target: ServiceCheck.Target) throws {
        #expect(try self.configuration(["Checks": text]).services.checks.map(\.target) == [target])
    }

    @Test(arguments: [
        "web=tcp://h", "web=tcp://h:1/x", "web=http://u:p@h", "web=http://h/a b", "web=exec:", "web=exec://x", "web=udp://h:1", "web=",
        "web=http://h/a,db=tcp://h:1", "web=http://::1/", "web=http://h:0", "web=http://h/a;db=tcp://h:1", "web=ttl:5",
        "web=ttl:5s interval=1s", "web=intervall=1s exec:a", "web=grace=1s tcp://h:1 grace=2s",
    ])
    func wrongChecksAreRefused(text: String) {
        #expect(throws: ConfigurationError.self) { try self.configuration(["Checks": text]) }
    }
}
