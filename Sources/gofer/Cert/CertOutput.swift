// SPDX-License-Identifier: Apache-2.0
// The --json option of the commands that make and check credentials.

internal import ArgumentParser
internal import GoferBrokeAgent

/// Prints a command's result for people, or as one JSON object.
struct CertOutput: ParsableArguments {
    @Flag(name: .long, help: "Print JSON.") var json = false

    func write(_ fields: [(String, JSONText.Value)], text: String) throws {
        try Console.write(self.json ? ShownJSON.line(Array(JSONText.object(fields).utf8)) + "\n" : text)
    }

    /// A string, or null.
    static func value(_ text: String?) -> JSONText.Value { text.map { .text($0) } ?? .raw("null") }

    static func list(_ words: [String]) -> JSONText.Value { .list(words.map { .text($0) }) }
}
