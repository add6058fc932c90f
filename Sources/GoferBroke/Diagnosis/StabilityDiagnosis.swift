// SPDX-License-Identifier: Apache-2.0
// The rules for faults that come and go, from what the members remember of each other.

/// A sick member's view of the others is wrong, so one member's report alone never blames another in a cluster of three or more.
struct StabilityDiagnosis {
    /// One or two crashes or absences are routine, as when a host is replaced or a virtual machine is moved.
    private static let episodeCountMin = 3

    private(set) var findings: [Finding] = []
    /// The members that have a finding here, or that report their own pauses.
    private(set) var unsteadyMembers: Set<String> = []

    init(reports: [NodeReport], members: [MemberAnswer]) {
        let present = Set(members.filter { $0.status != "left" }.map(\.name))
        self.findings = Self.repeatedEpisodes(in: reports, among: present) + Self.losses(in: reports, among: present)
        let paused = reports.filter { report in (report.info.problems ?? []).contains { $0.code == "repeated_pauses" } }
        self.unsteadyMembers = Set(self.findings.flatMap(\.nodes) + paused.map(\.node))
    }

    /// Episodes count if most of the other members that can remember them have seen them.
    private static func repeatedEpisodes(in reports: [NodeReport], among present: Set<String>) -> [Finding] {
        let witnesses = reports.filter { $0.episodes != nil }
        let claims = reports.flatMap { $0.episodes ?? [] }.filter { $0.count >= self.episodeCountMin && present.contains($0.member) }
        var found: [Finding] = []
        for (kind, finding) in [(MemberEpisodes.Kind.crash, Finding.memberCrashing), (.absence, .memberFlapping)] {
            let byMember = Dictionary(grouping: claims.filter { $0.kind == kind }, by: \.member)
            for (member, seen) in byMember.sorted(by: { $0.key < $1.key }) {
                let median = seen.sorted { $0.count < $1.count }[(seen.count - 1) / 2]
                let witnessCount = witnesses.count { $0.node != member && $0.info.uptimeMilliseconds >= median.spanMilliseconds }
                // A node whose own link is down gets no report but its own, in which all others come and go.
                let countMin = kind == .absence && present.count > 2 ? 2 : 1
                guard seen.count >= countMin, 2 * seen.count > witnessCount else { continue }
                found.append(finding.about([member], "\(member) \(median.phrase)"))
            }
        }
        return found
    }

    /// A member is the cause if several of its links lose packets, and none of those peers has more such links.
    /// Of any other lossy link, either end can be the cause.
    private static func losses(in reports: [NodeReport], among present: Set<String>) -> [Finding] {
        var lossyPeers: [String: Set<String>] = [:]
        for report in reports where present.contains(report.node) {
            for link in report.links where link.isLossy == true && present.contains(link.peer) {
                lossyPeers[report.node, default: []].insert(link.peer)
                lossyPeers[link.peer, default: []].insert(report.node)
            }
        }
        let causes = Set(
            lossyPeers.filter { _, peers in peers.count > 1 && peers.allSatisfy { lossyPeers[$0, default: []].count <= peers.count } }.keys
        )
        return lossyPeers.sorted { $0.key < $1.key }.compactMap { member, others in
            let isCause = causes.contains(member)
            let listed = others.filter { isCause || (member < $0 && !causes.contains($0)) }.sorted()
            guard !listed.isEmpty else { return nil }
            return Finding.packetLoss.about(isCause ? [member] : [member] + listed, "between \(member) and \(SurveyText.names(listed))")
        }
    }
}
