// SPDX-License-Identifier: Apache-2.0
// What gofer doctor can find. docs/MONITORING.md lists the codes.

/// One kind of fault, with all nodes that have it.
struct Finding: Encodable, Equatable {
    enum Severity: String, Encodable {
        case critical, warning
    }

    /// A stable name: one of those below, or the code of a node's problem.
    var code: String
    var severity: Severity
    /// What is wrong.
    var summary: String
    /// What to do.
    var advice: String
    /// Sorted.
    var nodes: [String] = []
    /// The single cases, if the summary does not say everything.
    var details: [String] = []

    /// A case of this finding.
    func about(_ nodes: [String], _ detail: String? = nil) -> Finding {
        var finding = self
        finding.nodes = nodes
        finding.details = detail.map { [$0] } ?? []
        return finding
    }

    static let memberDead = Finding(
        code: "member_dead",
        severity: .critical,
        summary: "a member was declared dead: it crashed, is frozen or is cut off",
        advice: "see why with `gofer explain NAME`, and restart it; if it is gone for good, run `gofer forget NAME`"
    )
    static let memberUnresponsive = Finding(
        code: "member_unresponsive",
        severity: .critical,
        summary: "a member does not answer: it is frozen, overloaded or cut off from the asking node",
        advice: "check its process and host, and `gofer explain NAME`; run `gofer doctor` on another node to rule out the network"
    )
    static let memberSuspect = Finding(
        code: "member_suspect",
        severity: .warning,
        summary: "a member answers, but is suspected of having failed",
        advice: "see which nodes suspect it with `gofer explain NAME`, and check its load and its network"
    )
    static let reportFailed = Finding(
        code: "report_failed",
        severity: .warning,
        summary: "a member could not make its report",
        advice: "run `gofer doctor` again; if this stays, read that member's log"
    )
    static let notJoined = Finding(
        code: "not_joined",
        severity: .critical,
        summary: "a node has not joined its cluster",
        advice: "check that a seed runs and can be reached, or add one with `gofer join ADDRESS`"
    )
    static let membersDiffer = Finding(
        code: "members_differ",
        severity: .warning,
        summary: "nodes disagree on which members are alive",
        advice: "this is normal just after a join or a failure; if it stays, compare `gofer explain NAME` on these nodes"
    )
    static let stateBehind = Finding(
        code: "state_behind",
        severity: .warning,
        summary: "a node still lacks values or configuration 2 s after their owner reported them",
        advice: "this is normal during a large transfer; if it stays, check the node's limits and load with `gofer info`"
    )
    static let mixedVersions = Finding(
        code: "mixed_versions",
        severity: .warning,
        summary: "members run different versions",
        advice: "upgrade the older members; until then they lack the newer features"
    )
    static let clockSkew = Finding(
        code: "clock_skew",
        severity: .warning,
        summary: "a node's clock differs from the others by 1 s or more, which affects certificate checks and log times",
        advice: "synchronize the clocks, for example with NTP"
    )
    static let oneWayLink = Finding(
        code: "one_way_link",
        severity: .warning,
        summary: "connections between two nodes can be opened in only one direction",
        advice: "allow incoming TCP connections to the address shown, or correct the address that the node advertises (--advertise)"
    )
    static let noConnection = Finding(
        code: "no_connection",
        severity: .critical,
        summary: "two nodes cannot connect in either direction, as when a link drops all packets one way or both ways",
        advice: "check the routes and firewalls in both directions, and allow TCP to both addresses"
    )
    static let dialFailed = Finding(
        code: "dial_failed",
        severity: .warning,
        summary: "a node cannot connect to a member; the other direction was not tested",
        advice: "allow incoming TCP connections to the address shown, or correct the address that the node advertises (--advertise)"
    )
}
