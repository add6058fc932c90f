// SPDX-License-Identifier: Apache-2.0
// The metrics that code built on a node contributes.

import Testing

@testable import GoferBroke

@Suite struct AddedMetricsTests {
    private let added = AddedMetrics()

    private var text: String { String(decoding: self.added.text(after: Array("# TYPE goferbroke_own gauge\n".utf8)), as: UTF8.self) }

    @discardableResult
    private func add(_ name: String, _ kind: MetricFamily.Kind, _ samples: [MetricFamily.Sample]) -> MetricsRegistration {
        self.added.add { [MetricFamily(name: name, kind: kind, help: "A \"b\"\n", samples: samples)] }
    }

    @Test func contributorsShareAFamilyUntilTheyAreRemoved() {
        let first = self.add("hits", .counter, [.init(1, labels: ["cache": "a\"\\\n"]), .init(2)])
        self.add("hits", .counter, [.init(0.5, labels: ["cache": ""])])
        let header = "# HELP goferbroke_hits_total A \"b\"\\n\n# TYPE goferbroke_hits_total counter\n"
        #expect(self.text == header + "goferbroke_hits_total 2.5\n" + #"goferbroke_hits_total{cache="a\"\\\n"} 1"# + "\n")
        first.remove()
        #expect(self.text == header + "goferbroke_hits_total 0.5\n")
        self.added.stop()
        #expect(self.text == "")
    }

    @Test func whatWouldFailAScrapeIsOmitted() {
        self.add("own", .gauge, [.init(1)])
        self.add("bad name", .gauge, [.init(1)])
        self.add("samples", .counter, [.init(.nan), .init(-1), .init(1, labels: ["__name__": "x"])])
        #expect(self.text == "")
    }

    @Test func theNumberOfSeriesIsBounded() {
        self.add("many", .gauge, (0..<2_000).map { .init(1, labels: ["number": "\($0)"]) })
        #expect(self.text.split(separator: "\n").count == 2 + AddedMetrics.seriesCountMax)
    }
}
