// SPDX-License-Identifier: Apache-2.0
// Why a member stands as it does, in words.

internal import GoferBrokeConfiguration
package import GoferBrokeMembership

/// What a detector knows of one member, and why.
package struct Explanation: Sendable {
    let now: DetectorTime
    let report: MemberReport?
    let story: [StoryEntry]
    let facts: [ReachabilityFact]
    let localHealth: Int
    /// From the core of a real node, which remembers more of them than fit into `story`.
    package var episodes: [MemberEpisodes] = []
    /// Why TLS keeps this node from a member that is suspect or dead. It takes the place of the usual advice.
    var tlsCause: String?

    package init(of name: String, by detector: any FailureDetector, at now: DetectorTime) {
        self.now = now
        self.report = detector.member(name, at: now)
        self.story = detector.story(of: name)
        self.facts = detector.reachability.filter { NodeName($0.target) == NodeName(name) }
        self.localHealth = detector.localHealth
    }

    /// The summary, the member's details and the failure detector's history of it.
    package func lines(of member: Member) -> [String] {
        var lines = self.summary(of: member)
        lines.append("generation \(member.generation), incarnation \(member.incarnation)")
        lines.append("address: \(member.address.map(\.description) ?? "unknown")" + (member.isDiallable ? " (has answered there)" : ""))
        if member.isSelf {
            lines.append("local health: \(self.localHealth) (0 is healthy, 8 is the worst)")
            return lines
        }
        // A detector of an application may answer anything.
        let phi = member.phi.isFinite ? (min(max(member.phi, 0), 1e6) * 100).rounded(.down) / 100 : 1e6
        lines.append(member.links > 0 ? "connection: open, phi \(phi)" : "connection: none")
        if !member.hasDetector {
            lines.append("it runs no failure detector: other members monitor it, but it is not an observer")
        }
        if let report = self.report {
            lines.append("suspected by: \(Self.list(report.accusers))")
            lines.append("monitored by: \(Self.list(report.monitors))")
            lines.append("observers: \(Self.list(report.judges))" + (report.hasSoleJudge ? " (one report can declare it dead)" : ""))
        }
        for fact in self.facts {
            lines.append("answered a probe from \(fact.observer ?? "this node") \(self.ago(fact.time))")
        }
        for entry in self.story {
            lines.append("\(self.ago(entry.time, isPrecise: true)): \(entry.event)")
        }
        return lines
    }

    private static func list(_ names: [String]) -> String {
        names.isEmpty ? "none" : names.joined(separator: ", ")
    }

    /// Entries of the history are precise to 0.1 s, because the gaps between them matter.
    func ago(_ time: DetectorTime, isPrecise: Bool = false) -> String {
        let millis = Int(max((self.now - time) / .milliseconds(1), 0))
        let seconds = millis / 1_000
        switch seconds {
        case 0: return "\(millis) ms ago"
        case _ where isPrecise: return "\(seconds).\(millis / 100 % 10) s ago"
        case ..<120: return "\(seconds) s ago"
        case ..<7_200: return "\(seconds / 60) min ago"
        default: return "\(seconds / 3_600) h ago"
        }
    }
}

extension Member {
    /// With what the detector says of it, and for self the number of its links.
    package func completed(by report: MemberReport?, ownLinks: Int) -> Member {
        var member = self
        if member.isSelf {
            member.links = ownLinks
        } else if let report, report.generation == member.generation {
            member.phi = report.phi
            member.hasSoleJudge = report.hasSoleJudge
        }
        return member
    }
}
