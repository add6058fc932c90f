// SPDX-License-Identifier: Apache-2.0
// A check's command and URL may hold secrets, and errors are logged. These helpers decide what an error may show.

extension ServiceCheck {
    static let hiddenText = "other text (not shown, because a check may hold a secret)"

    /// Where the `://` of a URL or the `exec:` of a command begins.
    static func targetMark(in text: String) -> String.Index? {
        text.indices.first { index in
            let start = text[index...].prefix("exec:".count)
            return start.hasPrefix("://") || start.lowercased() == "exec:"
        }
    }

    /// Quotes an id or the value of an option. Nil if it is not one word, since more of the check may then have slipped into it.
    static func quoted(word: String) -> String? {
        let isWord = word.allSatisfy { $0.isLetter || $0.isNumber || "-_.,;:".contains($0) }
        return isWord && targetMark(in: word) == nil ? word.quotedForError : nil
    }

    /// Quotes a part of a service's entry, without a check that was put there by mistake.
    static func quoted(upToTarget text: String) -> String {
        (targetMark(in: text).map { String(text[..<$0]) + "…" } ?? text).quotedForError
    }
}

extension ConfigurationError {
    /// For a syntax error within the key `Checks`. It keeps punctuation, and the position identifies the rest.
    var withoutTextOfCheck: ConfigurationError {
        let isPunctuation = found.count == "\"=\"".count
        guard code == .syntax, !isPunctuation, let quote = found.unicodeScalars.firstIndex(of: "\"") else { return self }
        var error = self
        error.found = String(found.unicodeScalars[..<quote]) + ServiceCheck.hiddenText
        return error
    }
}
