// SPDX-License-Identifier: Apache-2.0
// The sorted index of a listing, and its memory.

import Testing

@testable import GoferBroke

@Suite("List page")
struct ListPageTests {
    /// 1.2 MB of keys that differ in their first bytes, so that a page cannot shorten them.
    private let keys = (0..<1_200).map { Array("\($0 * 7_919 % 1_200)-".utf8) + [UInt8](repeating: 0xff, count: 1_000) }

    private func builder(_ places: [(group: [UInt8], key: [UInt8], owner: Int)], _ allowance: ListAllowance) -> ListPage.Builder {
        var builder = ListPage.Builder(allowance: allowance)
        for place in places {
            place.group.withUnsafeBufferPointer { group in
                place.key.withUnsafeBufferPointer { builder.offer(BorrowedKey(group: group, key: $0), owner: place.owner) }
            }
        }
        return builder
    }

    private func read(_ page: inout ListPage) -> [ListPlace] {
        var places: [ListPlace] = []
        while page.advance() { places.append(page.place) }
        return places
    }

    private func areSmallest(_ places: [ListPlace]) -> Bool {
        !places.isEmpty && self.keys.sorted { $0.lexicographicallyPrecedes($1) }.starts(with: places.map(\.key.bytes))
    }

    @Test func placesAreSortedByGroupThenKeyThenOwner() {
        let places = [("ab", "c", 0), ("a", "bc", 0), ("a", "b", 1), ("a", "", 200), ("a", "bc", 70_000)]
        var builder = self.builder(places.map { (Array($0.0.utf8), Array($0.1.utf8), $0.2) }, ListAllowance(size: 0))
        var page = builder.finish()
        let found = self.read(&page).map { [$0.group.string ?? "", $0.key.string ?? "", "\($0.owner)"].joined(separator: "/") }
        #expect(found == ["a//200", "a/b/1", "a/bc/0", "a/bc/70000", "ab/c/0"])
        #expect(page.isLast)
    }

    @Test func onePassIsEnoughWhileTheAllowanceLasts() {
        let allowance = ListAllowance(size: 1 << 20)
        let places = self.keys.map { ([UInt8(1)], $0, 0) }
        // The second pass has begun when the first one takes its share, and the third begins when nothing is left.
        var (first, second) = (self.builder(places, allowance), self.builder(places, allowance))
        var (whole, cut) = (first.finish(), second.finish())
        #expect(allowance.freeSize == 0)
        var third = self.builder(places, allowance)
        var small = third.finish()
        #expect([whole.isLast, cut.isLast, small.isLast] == [true, false, false])
        let found = [self.read(&whole), self.read(&cut), self.read(&small)]
        let areSorted = found.allSatisfy(self.areSmallest)
        #expect(areSorted)
        let counts = found.map(\.count)
        #expect(counts[0] == self.keys.count && counts[1] < counts[0] && counts[2] <= ListPage.ownSize / 1_000)
        #expect(allowance.freeSize == 1 << 20)
    }

    @Test func anAbandonedPageReturnsItsShare() {
        let allowance = ListAllowance(size: 1 << 20)
        var builder = self.builder(self.keys.map { ([1], $0, 0) }, allowance)
        withExtendedLifetime(builder.finish()) { #expect(allowance.freeSize < 1 << 20) }
        #expect(allowance.freeSize == 1 << 20)
    }
}
