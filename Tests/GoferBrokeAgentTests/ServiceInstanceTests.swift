// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import GoferBrokeConfiguration
import Testing

@Suite struct ServiceInstanceTests {
    private func member(_ tags: [String: String], _ status: Member.Status = .alive) -> Member {
        var member = Member(name: "n", generation: 1, status: status, address: Endpoint(host: "10.0.0.1", port: 1))
        member.tags = tags
        return member
    }

    @Test func tagsDescribeInstances() {
        let tags = ["service.Web": "8000", "offline.db": "5432 failing connection  refused", "role": "api"]
        #expect(
            self.member(tags).services == [
                ServiceInstance(service: "db", node: "n", host: "10.0.0.1", port: 5432, health: .failing, output: "connection  refused"),
                ServiceInstance(service: "web", node: "n", host: "10.0.0.1", port: 8000),
            ]
        )
        #expect(self.member(tags, .suspect).services.map(\.health) == [.failing, .healthy])
        #expect(self.member(tags, .dead).services.map(\.health) == [.dead, .dead])
        #expect(self.member(tags, .left).services.isEmpty)
        #expect(MemberFilter.service("WEB").matches(self.member(tags)))
        #expect(!MemberFilter.service("db").matches(self.member(tags)))
    }

    @Test(arguments: [
        ["service.web": "yes"], ["service.web": "0"], ["service.web": "65536"], ["service.web": "+80"], ["service.web": "80 81"],
        ["service.": "80"], ["service.a.b": "80"], ["service.a_b": "80"], ["offline.web": "80"], ["offline.web": "80 healthy"],
    ])
    func otherTagsAreNoServices(tags: [String: String]) {
        #expect(self.member(tags).services.isEmpty)
    }
}
