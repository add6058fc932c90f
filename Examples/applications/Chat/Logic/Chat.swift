// SPDX-License-Identifier: Apache-2.0
// A chat with rooms and presence. Messages are events, and each connection is a value of the node that serves it.

import GoferBroke

/// A room, whose visitors may be connected to any node.
public struct Room: Sendable {
    /// What a visitor's screen must show next.
    public enum Update: Sendable, Encodable {
        /// Nicknames by connection, and the connections that have ended. The first such update has everybody who is present.
        case presence(joined: [String: String], left: [String])
        case message(nickname: String, text: String)
    }

    private struct Visitor: CodableDeltaValue {
        var nickname: String
    }

    private struct Message: CodableDeltaValue {
        var nickname: String
        var text: String
    }

    private let node: any ClusterNode
    private let visitors: String
    private let messages: EventKey<Message>

    /// A room exists while somebody uses it, so this changes nothing in the cluster.
    public init(_ name: Name, on node: any ClusterNode) {
        self.node = node
        self.visitors = "visitors.\(name.text)"
        self.messages = EventKey("chat.\(name.text)")
    }

    /// Sends a message to everybody who is in the room now, including the sender.
    public func say(_ text: MessageText, as nickname: Name) async throws {
        try await self.node.emit(self.messages, Message(nickname: nickname.text, text: text.text))
    }

    /// Stays in the room until the task is cancelled, `show` throws or the node stops. `connection` must be unique in the cluster.
    public func visit(as nickname: Name, connection: String, show: @escaping @Sendable (Update) throws -> Void) async throws {
        let key = DeltaKey<Visitor>(self.visitors, connection)
        // Before the visitor is shown, so that it gets every message from then on.
        let events = self.node.userEvents(self.messages)
        try await self.node.withValue(Visitor(nickname: nickname.text), for: key) {
            try await withThrowingTaskGroup { group in
                group.addTask {
                    for await event in events {
                        try show(.message(nickname: event.payload.nickname, text: event.payload.text))
                    }
                }
                group.addTask {
                    for await update in self.node.liveValues(group: self.visitors, as: Visitor.self) {
                        let joined = (update.added + update.changed).map { ($0.key, $0.value.nickname) }
                        try show(.presence(joined: Dictionary(joined) { $1 }, left: update.removed.map(\.key)))
                    }
                }
                try await group.next()
                group.cancelAll()
            }
        }
    }
}
