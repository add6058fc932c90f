// SPDX-License-Identifier: Apache-2.0
// Arranges the hops of a trace as a tree.

internal import GoferBroke

/// What `gofer trace` prints. The members name their own parents, so the hops may have gaps and cycles.
struct TraceTree: Encodable {
    /// A member, with times in microseconds.
    struct Row: Encodable {
        var node: String
        var parent: String?
        var pulled = false
        var delay: Int64?
        var uncertainty: Int64?
        /// Hops from the origin. Nil if the path to the origin is unknown.
        var depth: Int?
        /// Nil if a delay on the path is unknown.
        var total: Int64?
        /// False for a member that only its children have named.
        var reported = true
        /// The lines of the drawing before the name.
        var branch = ""

        private enum CodingKeys: String, CodingKey {
            case node, parent, pulled, depth, reported
            case delay = "delay_us"
            case uncertainty = "uncertainty_us"
            case total = "total_us"
        }
    }

    /// Deeper rows are not indented further.
    private static let indentMax = 48
    /// One day. A longer delay is not a measurement, and the bound keeps sums from overflowing.
    private static let delayMax: Int64 = 86_400_000_000

    var origin: String
    /// Each member once, before its children.
    var hops: [Row] = []
    var failed: [NoReplyAnswer]
    var notChecked: [NoReplyAnswer]

    private enum CodingKeys: String, CodingKey {
        case origin, hops, failed
        case notChecked = "not_checked"
    }

    init(_ survey: Survey, origin: String) {
        self.origin = origin
        self.failed = survey.failures
        self.notChecked = survey.unsupported
        var rows: [String: Row] = [:]
        for hop in survey.hops {
            let delay = hop.delay.flatMap { (0...Self.delayMax).contains($0) ? $0 : nil }
            let parent = hop.node == origin ? nil : hop.parent
            rows[hop.node] = Row(node: hop.node, parent: parent, pulled: hop.pulled, delay: delay, uncertainty: hop.uncertainty)
        }
        for parent in rows.values.compactMap(\.parent) where rows[parent] == nil { rows[parent] = Row(node: parent, reported: false) }
        rows[origin]?.depth = 0
        rows[origin]?.total = 0
        let sorted = rows.values.sorted { $0.node < $1.node }
        let children = Dictionary(grouping: sorted, by: \.parent)
        var seen: Set<String> = []
        // After the origin and the other roots, only cycles and their descendants are left.
        for roots in [sorted.filter { $0.node == origin }, children[nil] ?? [], sorted] {
            for root in roots where seen.insert(root.node).inserted { self.append(root, children: children, seen: &seen) }
        }
    }

    private mutating func append(_ root: Row, children: [String?: [Row]], seen: inout Set<String>) {
        var stack = [(row: root, indent: "")]
        while let (row, indent) = stack.popLast() {
            self.hops.append(row)
            var isLast = true
            for var child in (children[row.node] ?? []).reversed() where seen.insert(child.node).inserted {
                child.depth = row.depth.map { $0 + 1 }
                if let total = row.total, let delay = child.delay { child.total = total + delay }
                child.branch = indent + (isLast ? "└─ " : "├─ ")
                stack.append((child, indent.count < Self.indentMax ? indent + (isLast ? "   " : "│  ") : indent))
                isLast = false
            }
        }
    }

    func text(for terminal: Terminal) -> String {
        var table = Table(columns: [
            .name("NODE", least: 24), .fixed("HOP", right: true), .fixed("ERROR", right: true, sacrifice: 1, isExtra: true),
            .fixed("TOTAL", right: true), .flexible("NOTE"),
        ])
        for row in self.hops {
            let times = [row.delay, row.uncertainty, row.total].map { Table.Cell(SurveyText.milliseconds($0)) }
            table.rows.append([Table.Cell(row.branch + row.node)] + times + [Table.Cell(self.note(row))])
        }
        let reached = self.hops.filter(\.reported)
        var summary = "reached \(reached.count) of \(SurveyText.count(reached.count + self.failed.count, "member"))"
        if let slowest = reached.filter({ $0.depth != 0 && $0.total != nil }).max(by: { $0.total ?? 0 < $1.total ?? 0 }) {
            summary += "; slowest \(slowest.node) after \(SurveyText.milliseconds(slowest.total))"
        }
        summary += "; depth \(reached.compactMap(\.depth).max() ?? 0); \(reached.count(where: \.pulled)) pulled"
        if !self.failed.isEmpty { summary += "; not reached: \(SurveyText.reasons(self.failed))" }
        if !self.notChecked.isEmpty { summary += "; not checked: \(SurveyText.reasons(self.notChecked))" }
        return table.rendered(for: terminal) + SurveyText.paragraph(summary, for: terminal)
    }

    private func note(_ row: Row) -> String {
        if row.node == self.origin { return "origin" }
        if !row.reported { return "did not report" }
        if row.branch.isEmpty { return row.parent.map { "from \($0); the path has a cycle" } ?? "parent unknown" }
        return row.pulled ? "pulled" : ""
    }
}
