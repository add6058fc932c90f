// SPDX-License-Identifier: Apache-2.0
// The sender of a call.

/// The origin of a request, query or user event.
public struct CallSender: Sendable, Hashable {
    /// The name of the member that sent it.
    public let name: String
    /// That member's generation.
    public let generation: UInt64
    /// The name of the request, query or user event.
    public let topic: String
    /// Whether it is a query.
    public let isQuery: Bool
    /// A number that grows with each call of the sender's process.
    public let number: UInt64

    /// Makes a sender, for example to test a handler.
    public init(name: String, generation: UInt64, topic: String, isQuery: Bool, number: UInt64) {
        self.name = name
        self.generation = generation
        self.topic = topic
        self.isQuery = isQuery
        self.number = number
    }
}
