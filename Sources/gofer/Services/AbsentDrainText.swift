// SPDX-License-Identifier: Apache-2.0
// What `gofer services` says about drains that cover no instance.

internal import GoferBroke
internal import GoferBrokeAgent

enum AbsentDrainText {
    private static let noteCountMax = 20

    static func notes(on drains: [AbsentDrain]) -> [String] {
        let notes = drains.prefix(self.noteCountMax).map(self.note)
        guard drains.count > notes.count else { return notes }
        return notes + ["\(drains.count) drains have no instance; --json lists them all"]
    }

    static func note(on drain: AbsentDrain) -> String {
        let node = "node \(drain.node.quoted)"
        let advice = "has no instance, and a later one would get no requests; to end it, run on that node: gofer services resume"
        guard let name = drain.id ?? drain.service else { return "the drain of the whole \(node) \(advice)" }
        return "the drain of \(name.quoted) on \(node) \(advice) \(self.argument(name))"
    }

    /// An application chooses its ids, and the operator pastes the command into a shell.
    private static func argument(_ name: String) -> String {
        let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:".contains($0)) }
        let escaped = name.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined()
        return (name.utf8.first == UInt8(ascii: "-") ? "-- " : "") + (isPlain ? name : "'\(escaped)'")
    }
}
