// SPDX-License-Identifier: Apache-2.0
// Situations and questions that the tests of several rules share.

import GoferBrokeMembership
import Testing

extension Dialogue {
    /// The member's link times out, and all probes fail.
    @discardableResult
    mutating func loseAndReport(_ name: String) -> [DetectorAction] {
        var actions = self.say(.linkClosed(name: name, generation: 1, cause: .timedOut))
        for helper in [nil, nil, nil] + actions.helpers(for: name) {
            actions += self.result(name, .unreachable, helper: helper)
        }
        return actions
    }

    /// A member that this node does not observe.
    func unobservedMember() throws -> MemberReport {
        try #require(self.detector.members(at: self.now).first { !$0.monitors.contains("a") })
    }
}

extension [DetectorAction] {
    func probes(_ name: String) -> Bool {
        self.contains { if case .probe(name, _, _) = $0 { true } else { false } }
    }

    func reports(_ name: String) -> Bool {
        self.contains { if case .accuse(name, _, _, _) = $0 { true } else { false } }
    }

    func helpers(for name: String) -> [String] {
        self.compactMap { if case .probeThrough(let helper, name, _) = $0 { helper } else { nil } }
    }
}
