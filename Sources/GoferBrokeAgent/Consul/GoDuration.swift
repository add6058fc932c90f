// SPDX-License-Identifier: Apache-2.0
// Durations as Go writes them, such as 1m30s and 1.5h.

enum GoDuration {
    private static let nanoseconds: [Substring: Double] = [
        "ns": 1, "us": 1e3, "\u{B5}s": 1e3, "\u{3BC}s": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3_600e9,
    ]

    /// Nil also for a negative duration, and for one that Go cannot hold.
    static func parse(_ text: String) -> Duration? {
        var rest = text.dropFirst(text.hasPrefix("+") ? 1 : 0)
        if rest == "0" { return .zero }
        var total = 0.0
        repeat {
            let number = rest.prefix { "0123456789.".contains($0) }
            let unit = rest[number.endIndex...].prefix(while: \.isLetter)
            guard let count = Double(number), let size = self.nanoseconds[unit] else { return nil }
            total += count * size
            rest = rest[unit.endIndex...]
        } while !rest.isEmpty
        return Int64(exactly: total.rounded()).map { .nanoseconds($0) }
    }
}
