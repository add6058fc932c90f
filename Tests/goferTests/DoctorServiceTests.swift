// SPDX-License-Identifier: Apache-2.0
// The findings of gofer doctor about services.

import Testing

@testable import GoferBroke
@testable import gofer

/// The findings about services when a, b and c have these states: `healthy`, a member status, or the text of an offline tag.
private func findings(_ states: [String]) throws -> [Finding] {
    var patient = try Patient()
    for (index, state) in states.enumerated() {
        let isStatus = ["suspect", "dead", "left"].contains(state)
        if isStatus { patient.members.members[index].status = state }
        patient.members.members[index].tags = isStatus || state == "healthy" ? ["service.web": "80"] : ["offline.web": "80 \(state)"]
    }
    return patient.findings.filter { $0.code.hasPrefix("service") }
}

@Suite struct DoctorServiceTests {
    @Test(arguments: [
        ["healthy", "draining", "healthy"], ["failing refused", "dead", "healthy"], ["suspect"], ["left", "left"], ["starting", "left"],
    ]) func routineOperationIsNoFinding(states: [String]) throws {
        #expect(try findings(states) == [])
    }

    @Test(arguments: [
        (["failing refused", "failing refused"], "critical service_down: web is failing on a, b (refused)"),
        (["failing", "failing status 503", "dead"], "critical service_down: web is dead on c; failing on a, b (b: status 503)"),
        (["draining", "dead", "left"], "critical service_down: web is dead on b; draining on a"),
        (["draining", "starting"], "warning service_drained: web is draining on a; starting on b"),
    ]) func aServiceWithoutAHealthyInstanceIsReportedWithTheCause(states: [String], expected: String) throws {
        #expect(try findings(states).map { "\($0.severity) \($0.code): \($0.details.joined())" } == [expected])
    }

    @Test func aWarningIsNoFindingButAnotherHostsLoopbackAddressIs() throws {
        var patient = try Patient()
        patient.instances = [
            ServiceInstance(service: "db", node: "b", host: "127.0.0.1", port: 5_432, health: .unreachable),
            ServiceInstance(service: "web", node: "a", host: nil, port: 80, health: .warning),
            ServiceInstance(service: "web", node: "b", host: nil, port: 80, health: .draining),
        ]
        #expect(patient.findings == [Finding.instanceUnreachable.about(["b"], "db on b has the address 127.0.0.1:5432")])
    }

    @Test func failingInstancesAreAWarningUntilTheServiceIsDown() throws {
        var patient = try Patient()
        patient.members.members[0].tags = ["service.web": "80"]
        patient.members.members[1].tags = ["offline.web": "80 failing refused"]
        patient.members.members[2].tags = ["offline.web": "80 draining"]
        #expect(patient.brief == ["warning instance_failing b"])
        #expect(patient.details == ["web has 1 of 3 instances failing on b (refused)"])
        patient.members.members[0].tags = [:]
        #expect(patient.brief == ["critical service_down b,c"])
    }

    @Test func aMemberIsExcusedDuringItsAnnouncedRestart() throws {
        var patient = try Patient()
        patient.members.members[1].status = "dead"
        patient.instances = [ServiceInstance(service: "web", node: "b", host: nil, port: 80)]
        #expect(patient.findings.contains { $0.code == "member_dead" })
        patient.instances?[0].flags = .restarting
        #expect(!patient.findings.contains { $0.code == "member_dead" })
    }

    @Test func aMistypedTagIsFoundOnAMemberThatDoesNotReportIt() throws {
        var patient = try Patient()
        patient.members.members[1].tags = ["service.billing": "10.0.0.2:9001", "service.owner": "shop"]
        #expect(patient.findings.map { [$0.code] + $0.nodes } == [["service_tag_invalid", "b"]])
        #expect(patient.findings.first?.summary.contains("service.billing=10.0.0.2:9001") == true)
    }
}
