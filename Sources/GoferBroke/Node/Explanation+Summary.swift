// SPDX-License-Identifier: Apache-2.0
// The short explanation of a member's status: the conclusion, its cause, and what to do.

internal import GoferBrokeMembership

extension Explanation {
    /// One to three lines. The first line gives the status and its cause.
    package func summary(of member: Member) -> [String] {
        switch member.status {
        case .left: return [self.departure(of: member)]
        case _ where member.isSelf: return self.ownSummary(member)
        case .alive: return self.aliveSummary(member)
        case .suspect: return self.suspectSummary(member)
        case .dead: return self.deadSummary(member)
        }
    }

    private func ownSummary(_ member: Member) -> [String] {
        let conclusion = "\(member.name) is \(member.status): it is this node, with \(Self.count(member.links, "open connection"))"
        guard self.localHealth > 0 else { return [conclusion] }
        return [conclusion, "This node has recently been slow or poorly connected, so it waits longer before it suspects other members."]
    }

    private func departure(of member: Member) -> String {
        "\(member.name) has left: it announced a graceful shutdown" + self.when { $0 == .left }
    }

    private func aliveSummary(_ member: Member) -> [String] {
        let connection = member.links > 0 ? "this node is connected to it" : "this node has no direct connection to it"
        var lines = ["\(member.name) is alive: no member suspects it, and \(connection)"]
        let suspected = self.when { $0 == .suspected }
        if let past = self.recentPast {
            lines.append(past)
        } else if !suspected.isEmpty {
            lines.append("It was last suspected\(suspected).")
        }
        return lines
    }

    private var recentPast: String? {
        guard !self.episodes.isEmpty else { return nil }
        let doubt = self.episodes.contains { $0.kind == .absence } ? " The cause of a silence can also be this node's own link." : ""
        return "It \(self.episodes.map(\.phrase).joined(separator: ", and ")).\(doubt)"
    }

    /// Puts the recent past before a last line, so that the summary keeps its three lines.
    private func afterRecentPast(_ line: String) -> String {
        self.recentPast.map { "\($0) \(line)" } ?? line
    }

    private func suspectSummary(_ member: Member) -> [String] {
        var conclusion = "\(member.name) is suspect: \(self.reportedCause)"
        var reporters: [String] = []
        if let report = self.report {
            let reporting = report.judges.count { judge in report.accusers.contains { $0.utf8.elementsEqual(judge.utf8) } }
            conclusion += "; \(reporting) of \(Self.count(report.judges.count, "observer")) reported this"
            reporters = report.accusers.map { name in
                let isObserver = report.judges.contains { $0.utf8.elementsEqual(name.utf8) }
                return isObserver ? name : "\(name) (not an observer)"
            }
        }
        let since = self.when { $0 == .suspected }
        if !since.isEmpty {
            conclusion += "; the suspicion began\(since)"
        }
        let outlook = "It will be declared dead if a majority of its observers report it and it does not refute them in time."
        return [conclusion] + Self.reported(by: reporters) + [self.afterRecentPast(self.tlsCause ?? outlook)]
    }

    private func deadSummary(_ member: Member) -> [String] {
        let unreachable = "Its host may be down, paused or cut off from the network. It rejoins by itself if it becomes reachable."
        let exited = "Its process has probably crashed or been killed. It rejoins when it is restarted."
        var (cause, hint) = (self.reportedCause, self.report?.reasons == [.crashed] ? exited : unreachable)
        // The history is bounded, so the entry of an old death may be gone.
        let death = self.story.last { $0.event.changesStatus }
        switch (death?.event, death.map { self.ago($0.time) }) {
        case (.declaredDead(let reason, let accusing, let judges)?, let ago?):
            let votes = "\(accusing) of \(Self.count(judges, "observer")) reported this"
            switch reason {
            case .crashed: (cause, hint) = ("\(AccusationReason.crashed.cause); \(votes) \(ago)", exited)
            case .majority, .soleJudge: cause += "; \(votes), and it was declared dead \(ago)"
            case .silent: cause = "its heartbeats stopped; this node declared it dead \(ago)"
            case .told: cause = "another member declared it dead \(ago)"
            case .superseded:
                cause = "a newer process with the same name answered at its address \(ago)"
                hint = "It was restarted. It is listed as alive once the new process has joined."
            }
        case (.heldForDead?, let ago?): cause = "it had already been declared dead when this node first heard of it \(ago)"
        default: break
        }
        return ["\(member.name) is dead: \(cause)"] + self.reporters(ofDeath: death?.event) + [self.afterRecentPast(self.tlsCause ?? hint)]
    }

    /// The most specific reason among the current suspicion reports.
    private var reportedCause: String {
        let reasons = self.report?.reasons ?? []
        let reason = [AccusationReason.crashed, .silent, .linkLost, .unreachable].first(where: reasons.contains)
        return reason?.cause ?? "it stopped responding"
    }

    /// A death is declared at the first majority, and reports arrive and end afterwards. So the names may differ from its count.
    private func reporters(ofDeath death: StoryEvent?) -> [String] {
        let names = self.report?.accusers ?? []
        guard case .declaredDead(_, let counted, _)? = death, counted > 0, !names.isEmpty, counted != names.count else {
            return Self.reported(by: names)
        }
        return ["The decision was based on \(Self.count(counted, "report")). It is now reported by \(names.joined(separator: ", "))."]
    }

    private static func reported(by names: [String]) -> [String] {
        names.isEmpty ? [] : ["Reported by \(names.joined(separator: ", "))."]
    }

    /// " 14 s ago" for the last matching entry of the history; empty if there is none.
    private func when(_ matches: (StoryEvent) -> Bool) -> String {
        self.story.last { matches($0.event) }.map { " \(self.ago($0.time))" } ?? ""
    }

    private static func count(_ count: Int, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }
}

extension AccusationReason {
    fileprivate var cause: String {
        switch self {
        case .silent: return "its heartbeats stopped and it does not answer probes"
        case .linkLost: return "its connection was lost and it does not answer probes"
        case .crashed: return "its connections were reset and its port refuses connections"
        case .unreachable: return "it does not answer probes"
        }
    }
}

extension StoryEvent {
    fileprivate var changesStatus: Bool {
        switch self {
        case .declaredDead, .heldForDead, .declaredAlive, .suspected, .restarted: return true
        default: return false
        }
    }
}
