// SPDX-License-Identifier: Apache-2.0

import Chat
import Faults
import GoferBroke
import GoferBrokeSimulation
import Synchronization
import Testing

/// One connection of a user, with what the page would show.
private final class Tab: Sendable {
    struct Screen {
        var visitors: [String: String] = [:]
        var messages: [String] = []
        var isConnected = true
    }

    let node: SimulatedNode
    let roomName: String
    let nickname: String
    let screen = Mutex(Screen())
    private let room: Room
    private let connection = Mutex<Task<Void, Never>?>(nil)

    init(nickname: String, room: String, on node: SimulatedNode) throws {
        self.node = node
        self.roomName = room
        self.nickname = nickname
        self.room = Room(try #require(Name(room)), on: node)
        let name = try #require(Name(nickname))
        // The task belongs to the node's process, and ends with it.
        let task = node.runtime?.spawn {
            try? await self.room.visit(as: name, connection: nickname, show: self.show)
            self.screen.withLock { $0.isConnected = false }
        }
        self.connection.withLock { $0 = task }
    }

    func say(_ text: String) async throws {
        try await self.room.say(#require(MessageText(text)), as: #require(Name(self.nickname)))
    }

    func close() {
        self.connection.withLock { $0?.cancel() }
        self.screen.withLock { $0.isConnected = false }
    }

    @Sendable private func show(_ update: Room.Update) {
        self.screen.withLock { screen in
            switch update {
            case .message(_, let text):
                screen.messages.append(text)
            case .presence(let joined, let left):
                for connection in left { screen.visitors[connection] = nil }
                screen.visitors.merge(joined) { $1 }
            }
        }
    }
}

/// Users who come and go in two rooms.
private final class Crowd: Sendable {
    private let deployment: Deployment<Void>
    private let everyTab = Mutex<[Tab]>([])

    init(_ deployment: Deployment<Void>) {
        self.deployment = deployment
    }

    private var tabs: [Tab] {
        self.everyTab.withLock { $0 }.filter { $0.screen.withLock(\.isConnected) }
    }

    @Sendable func comeAndGo() throws {
        if self.tabs.count >= 12 { self.deployment.pick(self.tabs).close() }
        let nickname = "user-\(self.everyTab.withLock(\.count))"
        let tab = try Tab(
            nickname: nickname,
            room: self.deployment.pick(["red", "blue"]),
            on: self.deployment.pick(self.deployment.servers).node
        )
        self.everyTab.withLock { $0.append(tab) }
    }

    /// Each user sees exactly the users of the same room and side, and gets a message from each of them once.
    func check(after fault: Comment, isolated: SimulatedNode? = nil) async throws {
        try await self.deployment.cluster.sleep(for: .seconds(5))
        let tabs = self.tabs
        for tab in tabs { tab.screen.withLock { $0.messages = [] } }
        for tab in tabs { try await tab.say(tab.nickname) }
        try await self.deployment.cluster.sleep(for: .seconds(2))
        for tab in tabs {
            let side = tabs.filter { ($0.node.name == isolated?.name) == (tab.node.name == isolated?.name) }
            let expected = side.filter { $0.roomName == tab.roomName }.map(\.nickname).sorted()
            let screen = tab.screen.withLock { $0 }
            try #require(screen.visitors.values.sorted() == expected, fault)
            try #require(screen.messages.sorted() == expected, fault)
        }
    }
}

@Test(arguments: seeds)
func everyUserSeesWhoIsConnected(seed: UInt64) async throws {
    let deployment = try Deployment(on: SimulatedCluster(seed: seed), make: { _ in }, services: { _, server in [server] })
    let crowd = Crowd(deployment)
    @Sendable func underLoad(_ fault: () async throws -> Void) async throws {
        try await deployment.underLoad(every: .milliseconds(500), crowd.comeAndGo, during: fault)
    }

    try await deployment.run {
        for _ in 0..<12 { try crowd.comeAndGo() }
        try await crowd.check(after: "the start")

        try await underLoad { try await deployment.rollingRestart() }
        try await crowd.check(after: "a rolling restart")

        let victim = deployment.pick(deployment.cluster.nodes)
        try await underLoad { try await deployment.kill(victim) }
        try await crowd.check(after: "a kill")
        try await underLoad { try await deployment.restart(victim) }
        try await crowd.check(after: "the restart of the killed node")

        let isolated = deployment.pick(deployment.cluster.nodes)
        try await underLoad { try await deployment.isolate(isolated) }
        try await crowd.check(after: "a partition", isolated: isolated)
        try await underLoad { try await deployment.heal() }
        try await crowd.check(after: "the end of the partition")
    }
}

@Test func inputIsBounded() {
    #expect(Name("<b>Zoë</b>") != nil)
    for name in ["", "two\nlines", String(repeating: "é", count: 33)] { #expect(Name(name) == nil) }
    for text in ["", String(repeating: "x", count: MessageText.byteLimit + 1)] { #expect(MessageText(text) == nil) }
}
