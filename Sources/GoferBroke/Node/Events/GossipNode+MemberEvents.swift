// SPDX-License-Identifier: Apache-2.0
// Handles a change of a member: updates the detector and the configuration, then logs and publishes the change.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    func onMember(_ member: Member, _ news: MemberNews, time: UInt64) {
        guard !member.isSelf else {
            if news == .updated {
                self.hub.tell(.memberUpdated(member))
            }
            return
        }
        self.judge(news == .forgotten ? .memberForgotten(name: member.name) : .memberUpdated(.init(member)), time: time)
        self.followConfiguration(of: member, news)
        let told = self.state.withLock { state in
            state.leases.note(member, isForgotten: news == .forgotten, time: time)
            return state.newLives.take(news, of: member)
        }
        guard let news = told else { return }
        var member = member
        let report = self.detector.report(of: member.name)
        member.phi = report?.phi ?? 0
        member.accuserCount = report?.accusers.count ?? 0
        member.hasSoleJudge = report?.hasSoleJudge ?? false
        let event = GossipEvent(member, news)
        // Who had gone before this node came is no news to whoever reads its log.
        if news != .joined || member.status < .dead {
            self.log(event)
        }
        if news == .forgotten {
            self.hub.forget(member.name)
        }
        self.hub.tell(member)
        self.hub.tell(event)
        if news == .joined {
            // Its values came with it. Who began to watch just then was told of none, and did not find it among the members yet.
            self.hub.offer { [weak self, name = member.name] in self?.deltas(of: [name], matching: $0) ?? [] }
        }
    }

    private func followConfiguration(of member: Member, _ news: MemberNews) {
        if news == .forgotten || news == .restarted || member.status >= .dead {
            self.clusterState.withLock { $0.departed(member.name) }
        } else if news == .status {
            // It may have been held for dead: what it publishes counts again.
            let deltas = self.handle.deltas(of: member.name, lane: .config) ?? []
            self.carryOut { $0.handle(deltas, of: member.name) }
        } else {
            self.clusterState.withLock { $0.membersChanged() }
        }
    }

    private func log(_ event: GossipEvent) {
        func line(
            _ level: Logger.Level,
            _ message: Logger.Message,
            _ member: Member,
            isAccused: Bool = false
        ) {
            var metadata: Logger.Metadata = ["member": "\(member.name)", "generation": "\(member.generation)"]
            if isAccused, let report = self.detector.report(of: member.name), !report.accusers.isEmpty {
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
        case .memberDied(let member): line(.info, "member died", member, isAccused: true)
        case .memberAlive(let member): line(.info, "member is alive", member)
        case .memberSuspected(let member): line(.info, "member is suspect", member, isAccused: true)
        case .memberUpdated(let member): line(.debug, "member updated", member)
        case .memberForgotten(let member): line(.debug, "member forgotten", member)
        default: break
        }
    }
}
