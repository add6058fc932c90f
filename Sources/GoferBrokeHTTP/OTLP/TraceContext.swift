// SPDX-License-Identifier: Apache-2.0
// The identity of a span, its W3C traceparent form, and the decision to sample it.

internal import Instrumentation

struct TraceContext: Sendable {
    enum Key: ServiceContextKey {
        typealias Value = TraceContext
    }

    let traceHigh: UInt64
    let traceLow: UInt64
    let span: UInt64
    let isSampled: Bool

    var traceID: String { Self.hex(self.traceHigh) + Self.hex(self.traceLow) }
    var spanID: String { Self.hex(self.span) }
    var traceparent: String { "00-\(self.traceID)-\(self.spanID)-\(self.isSampled ? "01" : "00")" }

    /// A new span, in a new trace if there is no parent.
    init(parent: TraceContext?, sampler: TraceSampler) {
        self.traceHigh = parent?.traceHigh ?? .random(in: 1 ... .max)
        self.traceLow = parent?.traceLow ?? .random(in: 0 ... .max)
        self.span = .random(in: 1 ... .max)
        self.isSampled = sampler.samples(traceLow: self.traceLow, parent: parent)
    }

    /// Nil unless the text is valid by W3C Trace Context. Only a version after 00 may have further fields.
    init?(traceparent: String) {
        let bytes = Array(traceparent.utf8)
        let dash = UInt8(ascii: "-")
        guard bytes.count >= 55, bytes[2] == dash, bytes[35] == dash, bytes[52] == dash,
            let version = Self.number(bytes[0..<2]), let high = Self.number(bytes[3..<19]), let low = Self.number(bytes[19..<35]),
            let span = Self.number(bytes[36..<52]), let flags = Self.number(bytes[53..<55])
        else { return nil }
        guard version != 0xff, high != 0 || low != 0, span != 0 else { return nil }
        guard bytes.count == 55 || (version != 0 && bytes[55] == dash) else { return nil }
        self.traceHigh = high
        self.traceLow = low
        self.span = span
        self.isSampled = flags & 1 == 1
    }

    private static func number(_ digits: ArraySlice<UInt8>) -> UInt64? {
        // The standard parser would also accept a sign and capital letters.
        guard digits.allSatisfy({ "0123456789abcdef".utf8.contains($0) }) else { return nil }
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 16)
    }

    private static func hex(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }
}

struct TraceSampler: Sendable {
    /// The share of traces to record, from 0 to 1.
    var ratio = 1.0
    /// Whether a span with a parent takes over the parent's decision.
    var followsParent = true

    /// The decision depends only on the last 56 bits of the trace id, so nodes with the same ratio agree.
    func samples(traceLow: UInt64, parent: TraceContext?) -> Bool {
        if self.followsParent, let parent { return parent.isSampled }
        let range: UInt64 = 1 << 56
        return traceLow % range >= range - UInt64(self.ratio * Double(range))
    }
}
