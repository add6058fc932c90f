// SPDX-License-Identifier: Apache-2.0

import GoferBrokeConfiguration
import Testing

@testable import GoferBroke

@Suite struct NodeStateTests {
    @Test func factsAreToldOnceAndThenOnlyWhatChanged() {
        var facts = SystemFacts()
        var host = HostFacts()
        host.host = "box"
        host.memoryTotal = 1_000
        host.memoryAvailable = 400
        var configuration = ClusterConfiguration()
        func due(_ time: UInt64, isOff: Bool = false) -> (set: [DeltaLabel: SystemFacts.Fact], delete: [DeltaLabel])? {
            facts.due(time: time, configuration: configuration, isOff: isOff, memberCount: 200) { host }
        }
        let first = due(1)
        #expect(first?.set["host"] == SystemFacts.Fact("box"))
        #expect(first?.set["memory_total"] == SystemFacts.Fact(UInt64(1_000)))
        #expect(first?.set["memory_percent_used"] == nil, "load is off by default")
        host.host = "renamed"
        #expect(due(99_000_000) == nil, "200 members: not before 100 s")
        let second = due(100_000_002)
        #expect(second?.set == ["host": SystemFacts.Fact("renamed")])
        facts.couldNotTell("host")
        facts.settingsChanged()
        #expect(due(100_000_002)?.set == ["host": SystemFacts.Fact("renamed")], "what found no room is due again")
        configuration.isSystemLoadOn = true
        facts.settingsChanged()
        #expect(due(100_000_003)?.set == ["memory_percent_used": SystemFacts.Fact(UInt8(60))])
        #expect(due(100_000_004, isOff: true)?.delete.contains("host") == true)
        #expect(due(100_000_005, isOff: true) == nil)
    }

    @Test func errorsAreOneLine() {
        let error = GoferBrokeError(code: .keySize, operation: "set a:\nb", reason: "too long")
        #expect(error.description == "set a: b: too long")
        #expect(error.code.description == "key-size")
    }
}
