// SPDX-License-Identifier: Apache-2.0
// The body of /metrics.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import NIOHTTP1

/// Reads a node's metrics when they are scraped. It does nothing between scrapes.
///
/// docs/MONITORING.md lists every metric, and a test compares that list with a scrape.
struct MetricsExporter: Sendable {
    /// Prometheus 3 refuses a scrape without it.
    private static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private let node: GossipNode
    private let disk: DiskReader?

    init(node: GossipNode) {
        let directory = node.nodeConfiguration.dataDirectory
        self.node = node
        self.disk = directory.isEmpty ? nil : DiskReader { DiskUsage(directory: directory) }
    }

    /// Does not wait for the node's event loop, and waits at most a second for the disk.
    func response() async -> HTTPResponse {
        let usage = await self.disk?.usage()
        let (statistics, problems) = (self.node.statistics, self.node.problems)
        var text = MetricsText()
        text.addHealth(of: self.node)
        text.addProblems(problems)
        text.addMembers(statistics)
        text.addGossip(statistics, exchangeDurations: self.node.exchangeDurations)
        text.addFlowControl(statistics)
        text.addLinks(statistics, peers: self.node.linkReports, network: self.node.network)
        text.addDetector(of: self.node)
        text.addSecurity(self.node.security)
        text.addCalls(self.node.callCounts)
        if self.disk != nil { text.addStorage(usage, problems: problems) }
        text.addProcess()
        return HTTPResponse(contentType: Self.contentType, body: text.bytes)
    }
}
