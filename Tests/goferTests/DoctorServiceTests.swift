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
}
