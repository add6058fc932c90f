// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeConfiguration
import GoferBrokeAgent
import Testing

@Suite struct ServiceTableTests {
    private func configuration(_ values: [String: String]) throws -> NodeConfiguration {
        try ConfigurationLayers<NodeConfiguration>(flags: values).resolved().configuration
    }

    private func checked(_ more: [String: String] = [:]) throws -> NodeConfiguration {
        try self.configuration(more.merging(["Services": "web=80", "Checks": "web=tcp://localhost:80"]) { own, _ in own })
    }

    /// Each + or - is a result, and each letter is the first of the health after it.
    @Test(arguments: [("++--+-++", "shhhhhhh"), ("+-+---+-++", "sssssffffh"), ("++----", "shhhff")])
    func resultsInARowChangeTheState(results: String, expected: String) throws {
        var table = ServiceTable(try self.checked(["CheckFailures": "3", "CheckSuccesses": "2"]))
        let seen = results.map { result in
            table.record(CheckResult(passed: result == "+", output: ""), of: "web")
            return table.entries["web"]?.health.rawValue.prefix(1) ?? ""
        }
        #expect(seen.joined() == expected)
    }

    @Test func anyOutputFitsIntoATag() throws {
        var table = ServiceTable(try self.checked(["CheckFailures": "1"]))
        table.record(CheckResult(passed: false, output: "a\r\n\u{1B}\u{2028}b " + String(repeating: "é", count: 500)), of: "web")
        let value = try #require(table.tags["offline.web"])
        #expect(value.hasPrefix("80 failing a b é") && TagList.reasonToRefuse(key: "offline.web", value: value) == nil)
    }

    @Test func aReloadWithdrawsNoHealthyServiceAndKeepsChangesOfOthers() throws {
        var table = ServiceTable(try self.configuration(["Services": "web=80,db=1"]))
        table.add("api", port: 90)
        table.remove("db")
        table.configure(try self.checked(["Services": "web=80,db=1"]))
        #expect(table.tags == ["service.web": "80", "service.api": "90"])
    }

    @Test func theConfigurationWinsOverStoredServices() throws {
        var changes = ServiceChanges()
        (changes.added, changes.drained) = (["web": 81, "api": 90], ["gone", "api"])
        let table = ServiceTable(try self.checked(), changes: changes)
        #expect(table.tags == ["offline.web": "80 starting", "offline.api": "90 draining"])
        #expect(table.changes.added == ["api": 90] && table.changes.drained == ["api"])
    }

    @Test(
        arguments: [
            ("web=HTTP://h", .http(host: "h", port: 80, path: "/", usesTLS: false)),
            ("web = https://[::1]?a=b,c#d", .http(host: "::1", port: 443, path: "/?a=b,c", usesTLS: true)),
            ("web=tcp://[::1]:5/", .tcp(host: "::1", port: 5)),
            ("web=exec:a=1, b", .exec("a=1, b")),
        ] as [(String, ServiceCheck.Target)]
    )
    func checksAreRead(text: String, target: ServiceCheck.Target) throws {
        #expect(try self.configuration(["Checks": text]).services.checks.map(\.target) == [target])
    }

    @Test(arguments: [
        "web=tcp://h", "web=tcp://h:1/x", "web=http://u:p@h", "web=http://h/a b", "web=exec:", "web=exec://x", "web=udp://h:1", "web=",
        "web=http://h/a,db=tcp://h:1", "web=http://::1/", "web=http://h:0",
    ])
    func wrongChecksAreRefused(text: String) {
        #expect(throws: ConfigurationError.self) { try self.configuration(["Checks": text]) }
    }
}
