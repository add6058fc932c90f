// SPDX-License-Identifier: Apache-2.0
// Suggests a command for a word that is not one.

internal import GoferBrokeConfiguration

enum CommandSuggestion {
    /// The names that other tools use. They come first, because `del` is closer to `get` than to `delete`.
    private static let synonyms: [String: [String]] = [
        "set": ["put", "write", "add", "store", "update"],
        "get": ["read", "cat", "fetch"],
        "delete": ["del", "rm", "remove", "unset"],
        "list": ["ls", "keys", "scan", "dump"],
        "members": ["nodes", "peers"],
        "info": ["status", "stats", "health"],
        "monitor": ["log", "logs"],
        "node": ["agent", "run", "start", "serve", "server"],
        "leave": ["stop", "shutdown", "quit"],
        "forget": ["force-leave", "evict", "prune"],
        "show": ["get", "list", "ls", "dump"],
        "check": ["validate", "test", "lint"],
    ]

    /// Returns nil unless exactly one command is a likely match.
    static func best(for word: String, among commands: [String]) -> String? {
        let word = word.lowercased()
        if let command = commands.first(where: { $0 == word || self.synonyms[$0]?.contains(word) == true }) { return command }
        // Two edits turn almost any short word into another.
        let distanceMax = word.count < 6 ? 1 : 2
        let matches = commands.filter { editDistance($0, word) <= distanceMax || (word.count >= 3 && $0.hasPrefix(word)) }
        return matches.count == 1 ? matches.first : nil
    }
}
