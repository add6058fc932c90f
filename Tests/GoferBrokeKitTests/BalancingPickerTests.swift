// SPDX-License-Identifier: Apache-2.0

import GoferBroke
import Testing

@testable import GoferBrokeKit

@Suite(.cpuBound) struct BalancingPickerTests {
    private func member(_ name: String, _ tags: [String: String] = [:], status: Member.Status = .alive) -> Member {
        var member = Member(name: name, generation: 1, status: status, isSelf: name == "self")
        member.tags = tags
        return member
    }

    private func picker(_ members: [Member], _ change: (inout LoadBalancer.Options) -> Void = { _ in }) -> MemberPicker {
        var options = LoadBalancer.Options()
        change(&options)
        var picker = MemberPicker(filter: MemberFilter(names: ["a", "b", "c", "d"]), options: options, seed: 1)
        picker.update(live: members + [self.member("self", ["zone": "east"])])
        return picker
    }

    /// How many of `count` requests each member gets, if `concurrency` are in flight and the oldest ends first.
    private func shares(_ picker: MemberPicker, count: Int, concurrency: Int = 1, key: String? = nil) -> [String: Int] {
        var (picker, open, shares) = (picker, [MemberPicker.Candidate](), [String: Int]())
        for _ in 0..<count {
            if open.count == concurrency { picker.release(open.removeFirst()) }
            guard let chosen = picker.acquire(key: key, excluding: []) else { break }
            open.append(chosen)
            shares[chosen.member.name, default: 0] += 1
        }
        return shares
    }

    @Test(arguments: [1, 4, 40]) func sharesFollowTheWeights(concurrency: Int) {
        let members = [self.member("a"), self.member("b", ["weight": "3"]), self.member("c", ["weight": "6"])]
        let shares = self.shares(self.picker(members + [self.member("d", ["weight": "0"])]), count: 3_000, concurrency: concurrency)
        for (name, expected) in ["a": 300, "b": 900, "c": 1_800] {
            #expect(abs(shares[name, default: 0] - expected) <= 150, "\(shares)")
        }
        #expect(shares["d"] == nil)
    }

    @Test func anIdleMemberOfLowWeightGetsFewRequests() {
        let picker = self.picker([self.member("a"), self.member("b", ["weight": "99"])])
        #expect((10...60).contains(self.shares(picker, count: 3_000, concurrency: 4)["a", default: 0]))
    }

    @Test func requestsLeaveTheZoneOnlyIfItIsMuchBusierOrUnusable() {
        let (near, far) = (self.member("a", ["zone": "east"]), self.member("b", ["zone": "west"]))
        #expect(self.shares(self.picker([near, far]), count: 100, concurrency: 4) == ["a": 100])
        #expect(self.shares(self.picker([near, far]), count: 100, concurrency: 100) == ["a": 80, "b": 20])
        #expect(self.shares(self.picker([near, far]) { $0.zoneSpillFactor = .infinity }, count: 100, concurrency: 100) == ["a": 100])
        #expect(self.shares(self.picker([near, far]) { $0.zoneSpillFactor = nil }, count: 100, concurrency: 100) == ["a": 50, "b": 50])
        for unusable in [self.member("a", ["zone": "east", "draining": "true"]), self.member("a", ["zone": "east"], status: .suspect)] {
            #expect(self.shares(self.picker([unusable, far]), count: 100, concurrency: 100) == ["b": 100])
        }
    }

    @Test func aSuspectMemberIsTheLastResort() {
        var picker = self.picker([self.member("a", status: .suspect), self.member("b")])
        #expect(self.shares(picker, count: 50, concurrency: 50) == ["b": 50])
        #expect(picker.acquire(key: nil, excluding: [Array("b".utf8)])?.member.name == "a")
    }

    @Test func aKeyMovesOnlyWhenItsMemberGoes() {
        let members = ["a", "b", "c", "d"].map { self.member($0) }
        let (before, after) = (self.picker(members), self.picker(Array(members.dropLast())))
        var used = Set<String>()
        for key in (0..<50).map(String.init) {
            let shares = self.shares(before, count: 8, concurrency: 8, key: key)
            #expect(shares.count == 1)
            #expect(shares["d"] != nil || shares == self.shares(after, count: 8, key: key))
            used.formUnion(shares.keys)
        }
        #expect(used.count == 4)
    }

    @Test func aHotKeyCannotOverloadItsMember() {
        let members = ["a", "b", "c", "d"].map { self.member($0) }
        #expect(self.shares(self.picker(members), count: 160, concurrency: 160, key: "hot").values.max() == 50)
        let unbounded = self.picker(members) { $0.stickyLoadFactor = nil }
        #expect(self.shares(unbounded, count: 160, concurrency: 160, key: "hot").count == 1)
    }
}
