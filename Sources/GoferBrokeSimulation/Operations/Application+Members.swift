// SPDX-License-Identifier: Apache-2.0
// Checks an application's member events and its list of members.

internal import GoferBroke

extension Application {
    /// Several processes of a name can have had the same generation.
    private func processes(of member: Member) -> [ApplicationProcess] {
        (self.processes[member.name] ?? []).filter { $0.generations.contains(member.generation) }
    }

    /// A live member has the tags that its generation started with, and not the address of an earlier generation. It can have that of
    /// a later one, because a HELLO brings the address before the record brings the generation.
    func checkIdentity(of member: Member, _ verb: String, at observer: ApplicationProcess) {
        guard member.status < .dead else { return }
        let candidates = self.processes(of: member)
        var subject: String { "\(verb) \(member.name)@\(member.generation) as \(member.status)" }
        if !candidates.contains(where: { $0.tags == member.tags }) {
            let tags = member.tags.map { "\($0.key)=\($0.value)" }.sorted()
            self.report(.tags, at: observer, "\(subject) with the tags \(tags), which are not those that it started with")
        }
        let since = (self.processes[member.name] ?? []).drop { $0 !== candidates.first }
        if let address = member.address, !since.contains(where: { $0.address == address }) {
            self.report(.address, at: observer, "\(subject) at \(address), which is a former address")
        }
    }

    func noteLeave(of process: ApplicationProcess) {
        let peers = self.running.filter { process.entry(for: $0)?.status == .alive }
        process.leave = (self.simulation.now, Set(peers.map(ObjectIdentifier.init)))
    }

    /// The observer is itself the staying member that the leaver could reach.
    func checkLeave(of member: Member, at observer: ApplicationProcess) {
        guard member.status >= .dead, observer.isStaying, let leave = self.processes(of: member).last?.leave,
            leave.peers.contains(ObjectIdentifier(observer)), self.faults.isQuiet(since: leave.time)
        else { return }
        self.count("checked_leaves")
        if member.status == .dead {
            self.report(.leave, at: observer, "reports \(member.name)@\(member.generation) as dead, but it left cleanly")
        }
    }

    /// A synced node lists the members that a seed listed when the node started, if it has a link to that seed and they still run.
    func checkSyncedMembers(of process: ApplicationProcess) {
        for source in self.linkedSources(of: process) {
            for member in source.members where member.name != process.place.name {
                guard let other = self.processes(of: member).last, other.isStaying, other.generations.last == member.generation,
                    !self.simulation.places.contains(where: { $0.forgotten[member.name] != nil })
                else { continue }
                self.count("checked_synced_members")
                if process.entry(for: other)?.tags != other.tags {
                    let text = "is synced without \(member.name) and its tags, which its seed \(source.process.place.name) had"
                    self.report(.sync, at: process, text)
                }
            }
        }
    }

    func linkedSources(of process: ApplicationProcess) -> [ApplicationProcess.Source] {
        process.sources.filter { $0.process.isStaying && process.entry(for: $0.process)?.link != nil }
    }

    /// Runs until the restarted processes and all others list each other as alive. Without faults that takes at most 5 s.
    func waitUntilFound(_ restarted: [ApplicationProcess], since begin: UInt64) {
        func missing() -> (observer: ApplicationProcess, member: ApplicationProcess)? {
            let staying = self.running.filter(\.isStaying)
            for process in restarted where process.isStaying {
                for other in staying {
                    if other.entry(for: process)?.status != .alive { return (other, process) }
                    if process.entry(for: other)?.status != .alive { return (process, other) }
                }
            }
            return nil
        }
        _ = self.simulation.run(within: .seconds(5), step: .milliseconds(50)) { missing() == nil }
        if self.faults.isQuiet(since: begin) {
            self.count("checked_returns")
            if let (observer, member) = missing() {
                self.report(.seeds, at: observer, "does not list \(member.place.name) as alive 5 s after the restart")
            }
        }
        _ = self.simulation.run(within: .seconds(20), step: .milliseconds(250)) { missing() == nil }
    }
}
