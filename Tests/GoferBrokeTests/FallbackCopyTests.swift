// SPDX-License-Identifier: Apache-2.0
// The fallbacks and the age of a client's copy, from given elements of a watch.

import Testing

@testable import GoferBroke

@Suite struct FallbackCopyTests {
    private let time: Mutex<Duration>
    private let web: FollowedService

    init() {
        let time = Mutex(Duration.zero)
        self.time = time
        self.web = FollowedService("web", replica: ServiceReplica { time.withLock { $0 } }, owner: nil, seed: 1)
    }

    private func take(_ event: String, _ id: String = "", health: String = "healthy", _ more: String = "") throws {
        let json = #"{"service":"web","node":"a","id":"\#(id)","port":1,"health":"\#(health)"\#(more)}"#
        try self.web.replica.take(event: event, Array(json.utf8), contact: nil)
    }

    private func fallbacks(within seconds: Int) -> Set<String> {
        Set((0..<50).compactMap { _ in try? self.web.pick(fallback: .seconds(seconds)) }.filter(\.isFallback).map(\.id))
    }

    @Test func onlyAnOfferedInstanceThatTheNewNodeHasNotNamedIsKept() throws {
        for id in ["kept", "gone", "deleted", "drained"] { try self.take("set", id) }
        try self.take("set", "failing", health: "failing")
        try self.take("synced")
        self.web.replica.interrupt()
        try self.take("deleted", "deleted")
        try self.take("set", "drained", health: "draining")
        try self.take("synced")
        try self.take("deleted", "gone")
        #expect(self.web.instances.map(\.id) == ["drained"])
        #expect(self.fallbacks(within: 60) == ["kept"])
        #expect(self.fallbacks(within: 0).isEmpty)
    }

    @Test func aReconnectDoesNotProlongAFallbackAndNoneLastsOverAnHour() throws {
        try self.take("deleted", "lost", health: "dead", #","lost_ms":30000"#)
        try self.take("synced")
        self.time.withLock { $0 = .seconds(30) }
        self.web.replica.interrupt()
        try self.take("synced")
        #expect(self.fallbacks(within: 61) == ["lost"])
        #expect(self.fallbacks(within: 60).isEmpty)
        self.time.withLock { $0 = .seconds(3_570) }
        #expect(self.fallbacks(within: 10_000).isEmpty)
    }

    @Test func theNumberOfFallbacksIsBounded() throws {
        let instances = (0..<1_100).map { ServiceInstance(service: "web", node: "n\($0)", host: nil, port: 1) }
        self.web.replica.complete(with: ServiceRecord.table(of: instances))
        self.web.replica.interrupt()
        let remembered = self.web.replica.remember()
        try self.take("synced")
        #expect(self.web.replica.state.read(\.items.count) == 1_024)
        #expect(Set(self.web.replica.state.read(\.items).keys) == Set(remembered))
    }

    @Test func aCopyAgesAlthoughNoThreadReportsTheSilence() async throws {
        let replica = ServiceReplica { NodeContact.now }
        #expect(replica.ageSeconds == nil)
        replica.complete(contact: NodeContact(heartbeatInterval: .milliseconds(10)))
        try await Task.sleep(for: .milliseconds(50))
        #expect(replica.age >= .milliseconds(50))
        replica.interrupt()
        #expect(replica.age >= .milliseconds(50))
    }
}
