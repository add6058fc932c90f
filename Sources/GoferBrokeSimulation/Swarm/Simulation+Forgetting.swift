// SPDX-License-Identifier: Apache-2.0
// An operator who runs `gofer forget` at random while faults happen.

internal import GoferBroke

extension Simulation {
    /// The node's view may be wrong, for example in a partition, so this also forgets members that are running.
    func forgetMembers(every interval: Duration, for duration: Duration) {
        guard interval > .zero, interval < duration else { return }
        self.schedule(after: interval) { simulation in
            simulation.forgetRandomMember()
            simulation.forgetMembers(every: interval, for: duration - interval)
        }
    }

    private func forgetRandomMember() {
        let candidates = self.running.filter { !$0.isFrozen && !$0.isLeaving }
        guard let place = self.roll({ $0.pick(candidates) }), let engine = place.engine else { return }
        let departed = engine.members.filter { $0.status >= .dead }
        guard let member = self.roll({ $0.pick(departed) }) else { return }
        self.forget(member, at: place)
    }

    func forgetDepartedMembers(at place: NodePlace) {
        for member in place.engine?.members ?? [] where (place.engine?.member(member.name)?.status ?? .alive) >= .dead {
            self.forget(member, at: place)
        }
    }

    private func forget(_ member: Member, at place: NodePlace) {
        self.tell { "*** \(place.name) forgets \(member.name)" }
        do {
            try place.engine?.forget(member.name, now: place.clock(self.now))
            self.settle(place)
            place.addresses.noteForget(of: member)
            self.saveAddressesSoon()
        } catch {
            self.violate(.membership, at: place, "\(error)")
        }
    }
}
