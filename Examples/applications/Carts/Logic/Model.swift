// SPDX-License-Identifier: Apache-2.0

import GoferBroke

/// The name of a cart or of an item. It is safe as the name of a file.
public struct ID: Sendable {
    let text: String

    /// Nil unless the text has 1 to 64 ASCII letters, digits and hyphens.
    public init?(_ text: String) {
        guard (1...64).contains(text.utf8.count) else { return nil }
        guard text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }) else { return nil }
        self.text = text
    }
}

/// The content of a cart, at the current prices.
public struct Bill: Sendable, Encodable {
    /// The quantity of each item.
    public var items: [String: Int]
    /// The total.
    public var cents: Int
}

/// The price of an item.
public struct Price: CodableDeltaValue {
    /// Nil for an unknown item, so that the cache remembers that too.
    var cents: UInt32?
}

/// Why a cart was not changed.
public enum Refusal: String, Error, Codable {
    case unknownItem = "the item has no price"
    case cartIsFull = "a cart holds at most 100 different items and 10000 pieces"
    case tooManyCarts = "the shop has no room for another cart"
    case hasNewerOwner = "another node has taken the cart over; try again later"
}

struct Cart: CodableDeltaValue {
    var items: [String: Int] = [:]
}

enum Command: CodableDeltaValue {
    case read
    case add(item: String)
    case empty
}
