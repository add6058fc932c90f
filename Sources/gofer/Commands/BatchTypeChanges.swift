// SPDX-License-Identifier: Apache-2.0
// Sums up the lines of a batch that changed the type of a key.

internal import GoferBroke
internal import GoferBrokeAgent

/// Counts the lines for each pair of types.
struct BatchTypeChanges {
    private static let field = Array(#""type_change":{"#.utf8)

    private var changes: [TypeChangeAnswer: (firstLine: Int, count: Int)] = [:]

    /// Takes the answer to `set` or `shared_set`.
    mutating func add(_ answer: [UInt8], line: Int) {
        // Decoding every answer would take longer than the writes.
        guard answer.dropFirst().contains(UInt8(ascii: "{")), answer.firstRange(of: Self.field) != nil,
            let change = (try? ClientJSON.decode(SharedKeyAnswer.self, from: answer))?.typeChange
        else { return }
        self.changes[change, default: (line, 0)].count += 1
    }

    /// Prints one warning, if any type has changed.
    func warn() {
        let parts = self.changes.sorted { $0.value.firstLine < $1.value.firstLine }.map { change, lines in
            "from \(change.from) to \(change.to) in \(InfoText.count(lines.count, "line")), first in line \(lines.firstLine)"
        }
        if !parts.isEmpty { Console.complain("gofer: warning: a key's type changed \(parts.joined(separator: "; "))".shown()) }
    }
}
