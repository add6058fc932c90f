// SPDX-License-Identifier: Apache-2.0
// Matches the connections that TLS has recently refused with the members that are gone.

internal import GoferBrokeConfiguration

/// A refused process cannot say who it is, so only its address shows which member it was.
struct RefusalDiagnosis {
    /// A node that cannot join keeps trying. Fewer refusals may come from a single command or from a change of credentials.
    private static let refusalCountMin = 3

    /// A refusal in words, for each dead or departed member that has one.
    private(set) var causes: [String: String] = [:]
    private(set) var findings: [Finding] = []

    init(reports: [NodeReport], members: [MemberAnswer]) {
        let refusals = reports.flatMap { report in
            (report.refusals ?? []).filter { $0.count >= Self.refusalCountMin }.map { (node: report.node, refusal: $0) }
        }
        guard !refusals.isEmpty else { return }
        let byHost = Dictionary(grouping: refusals, by: \.refusal.host)
        let addressed = members.compactMap { member in member.address.flatMap { Endpoint($0) }.map { (member: member, address: $0) } }
        let membersByHost = Dictionary(grouping: addressed, by: \.address.host)
        for (member, address) in addressed where member.status == "dead" || member.status == "left" {
            // Of several members with one address, the one that started last has it.
            let neighbours = membersByHost[address.host, default: []].filter { $0.member.name != member.name }
            let successors = neighbours.filter { Self.isLive($0.member) || $0.member.generation > member.generation }
            guard !successors.contains(where: { $0.address.port == address.port }) else { continue }
            let candidates = byHost[address.host, default: []]
            let accepted = candidates.first { $0.refusal.port == nil }
            // Another cluster may have got the address. A member with wrong credentials dials its seeds, unless it is the seed.
            if let dialled = candidates.first(where: { $0.refusal.port == address.port && ($0.refusal.seed == true || accepted != nil) }) {
                self.causes[member.name] = "a dial from \(dialled.node) failed: \(dialled.refusal.message)"
            } else if successors.isEmpty, let accepted {
                // An accepted connection shows only its host, so it may come from any member there.
                self.causes[member.name] = "\(accepted.node) refuses connections from its host: \(accepted.refusal.message)"
            }
            guard member.status == "left", let cause = self.causes[member.name] else { continue }
            self.findings.append(Finding.tlsMemberRefused.about([member.name], "\(member.name) at \(address): \(cause)"))
        }
    }

    private static func isLive(_ member: MemberAnswer) -> Bool {
        member.status == "alive" || member.status == "suspect"
    }
}
