// SPDX-License-Identifier: Apache-2.0
// Logs a change of a member and sends it to handlers and event streams.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    /// By default, journald drops a service's lines after 10,000 in 30 s. The list of a large cluster must leave room for the others.
    private static let olderMemberLinesMax = 1_000

    func report(_ member: Member, _ news: MemberNews) {
        let report = self.detector.report(of: member.name)
        let member = member.withSuspicion(from: report)
        let event = GossipEvent(member, news)
        // Do not log a member that was already dead or had left when this node first learned of it.
        if news != .joined || member.status < .dead {
            self.log(event, report: report)
        }
        self.hub.tell(member)
        self.hub.tell(event)
    }

    /// Returns the level at which to log the join. A generation begins as the time of the member's start.
    private func noteJoin(of member: Member) -> Logger.Level {
        guard member.generation < self.handle.generation else { return .info }
        let count = self.olderMemberCount.withLock { count -> Int in
            count += 1
            return count
        }
        if count == Self.olderMemberLinesMax + 1 {
            self.logger.info(
                "the cluster is large; further members that started before this node are logged at the level debug",
                metadata: ["logged": "\(Self.olderMemberLinesMax)"]
            )
        }
        return count > Self.olderMemberLinesMax ? .debug : .info
    }

    private func log(_ event: GossipEvent, report: MemberReport?) {
        func line(
            _ level: Logger.Level,
            _ message: Logger.Message,
            _ member: Member,
            isAccused: Bool = false
        ) {
            var metadata: Logger.Metadata = ["member": "\(member.name)", "generation": "\(member.generation)"]
            if isAccused, let report, !report.accusers.isEmpty {
                metadata["accused-by"] = "\(report.accusers.joined(separator: ","))"
                metadata["reason"] = "\(report.reasons.map(\.description).joined(separator: ", "))"
            }
            if let address = member.address {
                metadata["address"] = "\(address)"
            }
            self.logger.log(level: level, message, metadata: metadata)
        }
        switch event {
        case .memberJoined(let member): line(self.noteJoin(of: member), "member joined", member)
        case .memberRestarted(let member): line(.info, "member restarted", member)
        case .memberLeft(let member): line(.info, "member left", member)
        case .memberDied(let member): line(.warning, "member died", member, isAccused: true)
        case .memberAlive(let member): line(.info, "member is alive", member)
        case .memberSuspected(let member): line(.info, "member is suspect", member, isAccused: true)
        case .memberUpdated(let member): line(.debug, "member updated", member)
        case .memberForgotten(let member): line(.debug, "member forgotten", member)
        default: break
        }
    }
}
