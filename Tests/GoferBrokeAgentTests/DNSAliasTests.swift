// SPDX-License-Identifier: Apache-2.0
// Consul's other spellings of DNS names. test_consul_dns.py asks a running node for each form.

import GoferBroke
import Testing

@testable import GoferBrokeAgent

@Suite struct DNSAliasTests {
    private let members = [dnsMember("self", "10.0.0.1", ["service.web": "80"])]

    @Test func anAliasSharesTheRecordsOfItsName() throws {
        let dns = try DNSFixture(self.members)
        for (text, aliasText) in [("web.service", "web.service.dc1"), ("_web._tcp.service", "_web._tcp"), ("self.node", "self.node.dc1")] {
            let name = try #require(DNSName().child("\(text).gofer".utf8))
            let alias = try #require(DNSName().child("\(aliasText).gofer".utf8))
            let records = dns.index.withLock { $0.records(of: name) }
            let aliasRecords = dns.index.withLock { $0.records(of: alias) }
            #expect(records != nil)
            #expect(records === aliasRecords)
        }
    }

    @Test(arguments: ["service", "node", "addr", "ns", "dc", "_tcp", "-"])
    func noDatacenterHidesAName(datacenter: String) throws {
        let dns = try DNSFixture(self.members, datacenter: datacenter)
        for name in ["web.service", "self.node", "0a000001.addr", "ns", "web.service.\(datacenter).dc"] {
            #expect(try dns.ask("\(name).gofer").answers == ["\(name).gofer 10.0.0.1"])
        }
    }

    @Test func noAliasIsDeniedBeforeTheSync() throws {
        let dns = try DNSFixture(nil)
        dns.replace(with: self.members, knowledge: .partial)
        #expect(try dns.ask("web.service.dc1.gofer").answers.count == 1)
        for name in ["dc1", "_blue.dc1", "db.service.dc1", "_web._blue"] { #expect(try dns.ask("\(name).gofer").code == .serverFailure) }
    }
}
