// SPDX-License-Identifier: Apache-2.0
// Logs a change of a member and sends it to handlers and event streams.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    func report(_ member: Member, _ news: MemberNews) {
        let report = self.detector.report(of: member.name)
        let member = member.withSuspicion(from: report)
        let event = GossipEvent(member, news)
        // Who had gone before this node came is no news to whoever reads its log.
        if news != .joined || member.status < .dead {
            self.log(event, report: report)
        }
        self.hub.tell(member)
        self.hub.tell(event)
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
        case .memberJoined(let member): line(.info, "member joined", member)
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
