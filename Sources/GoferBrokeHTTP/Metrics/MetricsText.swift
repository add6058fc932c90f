// SPDX-License-Identifier: Apache-2.0
// Writes Prometheus' text format, version 0.0.4.

internal import GoferBroke

/// The body of one scrape. Begin a metric with ``family(_:_:_:)`` and add all its samples before the next one begins.
struct MetricsText {
    enum Kind: String {
        case counter, gauge, histogram
    }

    typealias Labels = KeyValuePairs<String, String>

    private(set) var bytes: [UInt8] = []
    /// Precedes the names of the metrics that begin from now on.
    var prefix = "goferbroke_"
    private var name = ""

    init() {
        self.bytes.reserveCapacity(24 << 10)
    }

    /// Begins a metric. `help` must not contain a backslash or a line feed.
    mutating func family(_ name: String, _ kind: Kind, _ help: String) {
        self.name = self.prefix + name
        self.append("# HELP \(self.name) \(help)\n# TYPE \(self.name) \(kind.rawValue)\n")
    }

    mutating func sample(_ value: UInt64, _ labels: Labels = [:]) {
        self.line(String(value), labels)
    }

    mutating func sample(_ value: Int, _ labels: Labels = [:]) {
        self.line(String(value), labels)
    }

    mutating func sample(real value: Double, _ labels: Labels = [:]) {
        self.line(value.description, labels)
    }

    mutating func counter(_ name: String, _ value: UInt64, _ help: String) {
        self.family(name, .counter, help)
        self.sample(value)
    }

    mutating func gauge(_ name: String, _ value: Int, _ help: String) {
        self.family(name, .gauge, help)
        self.sample(value)
    }

    mutating func gauge(_ name: String, _ value: UInt64, _ help: String) {
        self.family(name, .gauge, help)
        self.sample(value)
    }

    mutating func gauge(_ name: String, real value: Double, _ help: String) {
        self.family(name, .gauge, help)
        self.sample(real: value)
    }

    mutating func flag(_ name: String, _ value: Bool, _ help: String) {
        self.gauge(name, value ? 1 : 0 as Int, help)
    }

    mutating func histogram(_ name: String, _ histogram: DurationHistogram, _ help: String) {
        self.family(name, .histogram, help)
        let bounds = DurationHistogram.bounds.map(\.description) + ["+Inf"]
        var total: UInt64 = 0
        for (bound, count) in zip(bounds, histogram.counts) {
            total += count
            self.line(String(total), ["le": bound], suffix: "_bucket")
        }
        self.line(histogram.sum.description, [:], suffix: "_sum")
        self.line(String(total), [:], suffix: "_count")
    }

    private mutating func line(_ value: String, _ labels: Labels, suffix: String = "") {
        self.append(self.name)
        self.append(suffix)
        var separator = "{"
        for (label, text) in labels {
            self.append("\(separator)\(label)=\"")
            self.appendEscaped(text)
            separator = "\","
        }
        self.append(labels.isEmpty ? " " : "\"} ")
        self.append(value)
        self.append("\n")
    }

    /// This works on bytes, because a quote followed by a combining mark is one `Character` that does not equal a quote.
    private mutating func appendEscaped(_ text: String) {
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "\\"): self.append("\\\\")
            case UInt8(ascii: "\""): self.append("\\\"")
            case UInt8(ascii: "\n"): self.append("\\n")
            default: self.bytes.append(byte)
            }
        }
    }

    private mutating func append(_ text: String) {
        self.bytes.append(contentsOf: text.utf8)
    }
}
