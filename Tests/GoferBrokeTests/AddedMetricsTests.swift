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

    @Test func theBoundOmitsTheZerosOfServicesFirst() {
        let members = (0..<300).map { number in
            var member = Member(name: "n\(number)", generation: 1)
            member.tags = ["offline.s\(number)": "80 failing"]
            return member
        }
        let text = self.added.text(after: [], including: [MetricFamily(servicesOf: members)])
        let lines = String(decoding: text, as: UTF8.self).split(separator: "\n")
        #expect(lines.count == 2 + AddedMetrics.seriesCountMax)
        #expect(lines.count { $0.hasPrefix(#"goferbroke_service_instances{health="healthy""#) && $0.hasSuffix(" 0") } == 300)
        #expect(lines.count { $0.hasPrefix(#"goferbroke_service_instances{health="failing""#) && $0.hasSuffix(" 1") } == 300)
    }

    @Test func theNumberOfSeriesIsBounded() {
        self.add("many", .gauge, (0..<2_000).map { .init(1, labels: ["number": "\($0)"]) })
        #expect(self.text.split(separator: "\n").count == 2 + AddedMetrics.seriesCountMax)
    }
}
