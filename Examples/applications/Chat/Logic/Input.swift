// SPDX-License-Identifier: Apache-2.0
// What users type, checked once.

/// The name of a room or of a user.
public struct Name: Sendable {
    let text: String

    /// Nil unless the text has 1 to 64 bytes and no control characters.
    public init?(_ text: String) {
        guard (1...64).contains(text.utf8.count) else { return nil }
        guard !text.unicodeScalars.contains(where: { $0.properties.generalCategory == .control }) else { return nil }
        self.text = text
    }
}

/// The text of a message.
public struct MessageText: Sendable {
    /// The size of the longest message.
    public static let byteLimit = 2_000

    let text: String

    /// Nil unless the text has 1 to ``byteLimit`` bytes.
    public init?(_ text: String) {
        guard (1...Self.byteLimit).contains(text.utf8.count) else { return nil }
        self.text = text
    }
}
