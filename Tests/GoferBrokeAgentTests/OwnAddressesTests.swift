// SPDX-License-Identifier: Apache-2.0
// How often checks list the network interfaces.

import GoferBrokeConfiguration
import Testing

@testable import GoferBrokeHTTP

@Suite struct OwnAddressesTests {
    @Test func theInterfacesAreListedOnlyForANewAddressOrAfterSomeSeconds() throws {
        let first = try #require(IPNetwork("192.0.2.1"))
        let second = try #require(IPNetwork("192.0.2.2"))
        let start = ContinuousClock.now
        var addresses = OwnAddresses()
        func answer(for address: IPNetwork, after time: Duration = .zero, listing: Set<IPNetwork>) -> Bool {
            addresses.list = { listing }
            return addresses.contains(address, now: start + time)
        }
        #expect(answer(for: first, listing: [first]))
        #expect(answer(for: first, after: .seconds(4), listing: []))
        #expect(answer(for: second, after: .seconds(4), listing: [first, second]))
        #expect(!answer(for: first, after: .seconds(5), listing: []))
        #expect(!answer(for: first, after: .seconds(9), listing: [first]))
        #expect(answer(for: first, after: .seconds(10), listing: [first]))
    }
}
