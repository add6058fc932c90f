// SPDX-License-Identifier: Apache-2.0
// The parts of /metrics that a running node cannot show. Tests/integration/test_metrics.py has the rest.

import Dispatch
import GoferBroke
import Testing

@testable import GoferBrokeHTTP

@Suite struct MetricsTests {
    @Test func labelValuesAreEscaped() {
        var text = MetricsText()
        text.family("x", .gauge, "Help.")
        text.sample(1 as Int, ["a": "\"\u{301}\\\r\n", "b": ""])
        let expected = "# HELP goferbroke_x Help.\n# TYPE goferbroke_x gauge\ngoferbroke_x{a=\"\\\"\u{301}\\\\\r\\n\",b=\"\"} 1\n"
        #expect(text.bytes == Array(expected.utf8))
    }

    @Test func bucketsAreCumulative() {
        var histogram = DurationHistogram()
        for duration in [Duration.milliseconds(500), .seconds(2), .seconds(60)] {
            histogram.record(duration)
        }
        var text = MetricsText()
        text.prefix = ""
        text.histogram("x", histogram, "Help.")
        let lines = String(decoding: text.bytes, as: UTF8.self).split(separator: "\n").suffix(7).joined(separator: "; ")
        let buckets = #"x_bucket{le="0.1"} 0; x_bucket{le="0.5"} 1; x_bucket{le="2.5"} 2; x_bucket{le="10.0"} 2; x_bucket{le="+Inf"} 3"#
        #expect(lines == buckets + "; x_sum 62.5; x_count 3")
    }

    @Test func aHungDiskHoldsOneReadAndNoScrape() async {
        let usage = DiskUsage(journalBytes: 1, freeBytes: 2, totalBytes: 3)
        let disk = DispatchSemaphore(value: 0)
        let reads = Mutex(0)
        let reader = DiskReader {
            let count = reads.withLock { count in
                count += 1
                return count
            }
            if count == 1 { disk.wait() }
            return usage
        }
        for _ in 0..<5 {
            #expect(await reader.usage(patience: .milliseconds(1)) == nil)
        }
        disk.signal()
        #expect(await reader.usage(patience: .seconds(60)) == usage)
        #expect(await reader.usage(patience: .seconds(60)) == usage)
        #expect(reads.withLock { $0 } <= 3)
    }
}
