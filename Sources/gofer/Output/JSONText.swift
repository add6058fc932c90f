// SPDX-License-Identifier: Apache-2.0
// What simulations and benchmarks found, for programs.

internal import GoferBroke

/// JSON without a detour over types: names are ours, text is escaped, numbers that are none are null.
enum JSONText {
    indirect enum Value {
        case text(String)
        case number(Double?)
        case list([Value])
        case raw(String)
    }

    static func object(_ fields: [(String, Value)]) -> String {
        "{" + fields.map { "\(self.quoted($0.0)):\(self.text($0.1))" }.joined(separator: ",") + "}"
    }

    static func text(_ value: Value) -> String {
        switch value {
        case .text(let text): return self.quoted(text)
        case .number(let number):
            guard let number, number.isFinite else { return "null" }
            return number.rounded() == number && number.magnitude < 1e15 ? "\(Int64(number))" : "\(number)"
        case .list(let list): return "[" + list.map { self.text($0) }.joined(separator: ",") + "]"
        case .raw(let raw): return raw
        }
    }

    static func quoted(_ text: String) -> String { JSONEscapes.shortLineFeed.quoted(text) }
}
