// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke

@Suite struct AnnouncedCheckTests {
    private let bench: InstanceBench
    private let id = InstanceID("w")
    private let path = AnnouncedCheck.http(path: "/health", usesTLS: false)

    init() throws {
        self.bench = try InstanceBench()
    }

    private var health: ServiceInstance.Health? { self.bench["w"]?.health }

    private func announce(_ checks: [AnnouncedCheck], link: UInt64 = 1, port: UInt16 = 80, ttl: UInt32? = nil) throws {
        var instance = ClientInstance(service: "web", port: port, id: "w")
        instance.ttlMilliseconds = ttl
        try self.bench.send(
            .client(
                .announce(instance, nil, lease: .seconds(20), nil, checks: checks, havePassed: checks == [.port]),
                link: link,
                .readWrite
            )
        )
    }

    private func probe(_ check: AnnouncedCheck, _ results: ServiceInstance.Health...) throws {
        let probe = try #require(self.bench.probes[self.id]?.first { $0.announced == check })
        for result in results { try self.bench.send(.probed(probe.key, HealthReport(result))) }
    }

    @Test func twoFailuresInARowWithdrawAndOneSuccessOffers() throws {
        try self.announce([.port])
        try self.probe(.port, .failing, .healthy, .failing)
        #expect(self.health == .healthy)
        try self.probe(.port, .failing)
        #expect(self.health == .failing)
        try self.probe(.port, .healthy)
        #expect(self.health == .healthy)
    }

    @Test func anInstanceIsTimedOutOnlyWhileNothingElseFailsAlsoAfterARestart() throws {
        func timeOut() throws {
            let probe = try #require(self.bench.probes[self.id]?.first { $0.announced != .port })
            for _ in 1...2 { try self.bench.send(.probed(probe.key, HealthReport(.failing, isTimedOut: true))) }
        }
        let path = self.path.applying(AnnouncedCheck.Options(host: "cart.example", timeoutMilliseconds: 200))
        try self.announce([.port, path])
        try self.probe(.port, .healthy)
        try timeOut()
        #expect(self.bench["w"]?.isTimedOut == true)
        try self.bench.restart(isAnnounced: true)
        #expect(self.bench["w"]?.isTimedOut == true)
        try self.probe(path, .failing, .failing)
        #expect(self.bench["w"]?.isTimedOut == false)
        try timeOut()
        #expect(self.bench["w"]?.isTimedOut == false, "until the next pass, because each change is gossiped")
        try self.probe(path, .healthy, .failing)
        try timeOut()
        #expect(self.bench["w"]?.isTimedOut == false, "also after an error that alone withdrew nothing")
        try self.probe(path, .healthy)
        try timeOut()
        #expect(self.bench["w"]?.isTimedOut == true)
        try self.probe(.port, .failing, .failing)
        #expect(self.bench["w"]?.isTimedOut == false)
        try self.probe(.port, .healthy)
        try self.bench.send(.command(.drain(names: ["web"])))
        #expect(self.bench["w"]?.isTimedOut == false)
    }

    @Test func aClientsOwnCheckReportsOnlyTheFirstErrorAfterTimeouts() {
        let timeout = HealthReport(.failing, output: "no answer", isTimedOut: true)
        let error = HealthReport(.failing, output: "HTTP status 503")
        var last: HealthReport?
        let reports = [timeout, timeout, error, timeout, HealthReport(.failing, output: "HTTP status 500")].map { failure in
            last = ServerChecks.next(last, after: failure)
            return last
        }
        #expect(reports == [timeout, timeout, error, error, error])
    }

    @Test(
        arguments: [
            ("cart.example", "cart.example"), ("cart.example:8443", "cart.example"), ("1a", "1a"), ("10.0.0.1", nil), ("10.0.0.1:80", nil),
            ("[::1]:80", nil), ("fe80::1", nil), (nil, nil),
        ] as [(String?, String?)]
    )
    func onlyANameIsATLSServerName(host: String?, name: String?) {
        #expect(self.path.applying(AnnouncedCheck.Options(host: host)).serverName == name)
    }

    @Test func aHealthPathMustPassFirstUnlessTheInstanceIsOffered() throws {
        try self.announce([.port])
        try self.announce([.port, self.path], link: 2)
        #expect(self.health == .healthy)
        try self.announce([.port, self.path], link: 3, port: 81)
        #expect(self.health == .starting)
        try self.probe(.port, .healthy)
        try self.probe(self.path, .healthy)
        #expect(self.health == .healthy)
    }

    @Test(arguments: [nil, 60_000] as [UInt32?])
    func neitherAReportNorAnotherWorkerOverrulesACheck(ttl: UInt32?) throws {
        try self.announce([.port], ttl: ttl)
        try self.probe(.port, .failing, .failing)
        try self.announce([.port], link: 2, ttl: ttl)
        try self.announce([], link: 3, ttl: ttl)
        try self.bench.send(.client(.report(HealthReport(.warning), self.id, check: nil), link: 1, .readWrite))
        #expect(self.health == .failing)
        try self.probe(.port, .healthy)
        #expect(self.health == .warning)
    }

    @Test func theChecksEndWithTheirAnnouncement() throws {
        try self.announce([])
        try self.announce([.port], link: 2)
        try self.probe(.port, .failing, .failing)
        try self.bench.send(.linkClosed(2))
        #expect(self.health == .healthy)
        #expect(self.bench.probes.isEmpty)

        try self.announce([.port])
        try self.bench.pass(.seconds(30))
        #expect(self.bench.probes.isEmpty)
        try self.bench.send(.client(.renew, link: 1, .readWrite))
        #expect(self.bench.probes.count == 1)
        try self.bench.send(.reload(InstanceBench.configured(["Services": "web=80 id=w"])))
        #expect(self.bench.probes.isEmpty)
    }

    @Test func aDrainPausesThemAndTheyMustPassAgain() throws {
        try self.announce([.port])
        try self.bench.send(.command(.drain(names: ["web"])))
        #expect(self.bench.probes.isEmpty)
        try self.bench.send(.command(.resume(names: ["web"])))
        #expect(self.health == .starting)
        try self.probe(.port, .healthy)
        #expect(self.health == .healthy)
    }

    @Test(arguments: [ServiceInstance.Health.healthy, .failing])
    func anAnnouncedRestartKeepsTheirResults(result: ServiceInstance.Health) throws {
        try self.announce([.port, self.path])
        try self.probe(.port, .healthy)
        try self.probe(self.path, result, result)
        try self.bench.restart(isAnnounced: true)
        #expect(self.health == result)
        #expect(self.bench.probes[self.id]?.count == 2)
        try self.announce([.port, self.path], link: 7)
        #expect(self.health == result)
    }
}
