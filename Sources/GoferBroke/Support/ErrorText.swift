// SPDX-License-Identifier: Apache-2.0
// Keeps errors short when they quote their input.

extension StringProtocol {
    /// The text, or its beginning and end if it has more than `limit` bytes. The end is kept because paths and names differ there.
    package func shortened(over limit: Int) -> String {
        let size = self.utf8.count
        guard size > limit else { return String(self) }
        let scalars = String(self).unicodeScalars
        return "\(String(scalars.prefix(64)))…(\(size) bytes)…\(String(scalars.suffix(40)))"
    }
}

extension String {
    /// Longer than a group and a key of the default limit together, or any name, so that an error shows valid input whole.
    package static let quotedSizeMax = 640

    /// The text with each word shortened that is longer than ``quotedSizeMax``.
    package var withLongWordsShortened: String {
        guard self.utf8.count > Self.quotedSizeMax else { return self }
        let words = self.unicodeScalars.split(separator: " ", omittingEmptySubsequences: false)
        return words.map { Substring($0).shortened(over: Self.quotedSizeMax) }.joined(separator: " ")
    }
}
