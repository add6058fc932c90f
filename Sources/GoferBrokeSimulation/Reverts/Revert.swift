// SPDX-License-Identifier: Apache-2.0
// A process that goes back in time: its line in a scenario file, and random ones for the swarm.

internal import GoferBrokeMembership

/// A node's machine is saved in a snapshot, runs on, is switched off, and resumes from the snapshot.
///
///     revert 2 at 8.0s after 5.0s down 70.0s lost 20 blind 30 silent clock-back forgotten
///
/// What the machine did between the snapshot and its end is its *former timeline*.
struct Revert: Sendable, Hashable {
    enum Circumstance: String, Sendable, CaseIterable {
        /// The old connections are not reset when they are used.
        case silent
        /// The wall clock goes back with the monotonic clock, and is not corrected.
        case clockBack = "clock-back"
        /// The other members forget all departed members just before the machine resumes.
        case forgotten
    }

    var node: Int
    /// The time of the snapshot.
    var snapshotAt = Duration.zero
    /// The length of the former timeline.
    var runTime = Duration.zero
    var downTime = Duration.zero
    /// The size of a burst of writes in the middle of the former timeline.
    var lostWrites = 0
    /// The size of a burst at the moment when the machine resumes, before it can have noticed anything.
    var blindWrites = 0
    var circumstances: Set<Circumstance> = []

    var resumesAt: Duration { self.snapshotAt + self.runTime + self.downTime }

    var settingLine: String {
        let times = "at \(self.snapshotAt.text) after \(self.runTime.text) down \(self.downTime.text)"
        let words = ["revert \(self.node)", times, "lost \(self.lostWrites) blind \(self.blindWrites)"]
        return (words + self.circumstances.map(\.rawValue).sorted()).joined(separator: " ")
    }
}

extension Revert {
    private static let burstSizeMax = 1_000

    init?(_ words: inout ScenarioWords) {
        guard let node = words.natural() else { return nil }
        self.init(node: node)
        let times: [String: WritableKeyPath<Self, Duration>] = ["at": \.snapshotAt, "after": \.runTime, "down": \.downTime]
        let counts: [String: WritableKeyPath<Self, Int>] = ["lost": \.lostWrites, "blind": \.blindWrites]
        while let word = words.next() {
            if let path = times[word] {
                guard let time = words.duration(), time >= .zero else { return nil }
                self[keyPath: path] = time
            } else if let path = counts[word] {
                guard let count = words.natural(), count <= Self.burstSizeMax else { return nil }
                self[keyPath: path] = count
            } else {
                guard let circumstance = Circumstance(rawValue: word) else { return nil }
                self.circumstances.insert(circumstance)
            }
        }
    }
}

extension FaultScenario {
    /// Reverts one or two of the nodes, and postpones the calm until they have resumed.
    mutating func addRandomReverts(of nodes: [Int], burstSize: Int) {
        var random = SimulationRandom(seed: self.seed ^ 0x2e7e_27ed_2e7e_27ed)
        for node in random.sample(random.chance(0.2) ? 2 : 1, of: nodes) {
            var revert = Revert(node: node, snapshotAt: random.time(in: .seconds(5) ... .seconds(15)))
            let longest: Duration = random.pick([.milliseconds(300), .seconds(5), .seconds(5), .seconds(15), .seconds(90)]) ?? .zero
            revert.runTime = random.time(in: (longest / 10)...longest)
            revert.lostWrites = random.below(burstSize)
            revert.blindWrites = random.chance(0.3) ? 0 : random.below(2 * burstSize)
            if random.chance(0.4) { revert.circumstances.insert(.silent) }
            if random.chance(0.5) { revert.circumstances.insert(.clockBack) }
            if random.chance(0.35) {
                revert.downTime = random.time(in: .seconds(15) ... .seconds(random.chance(0.3) ? 180 : 30))
                if random.chance(0.4) { revert.circumstances.insert(.forgotten) }
            } else {
                revert.downTime = random.time(in: .milliseconds(1) ... .seconds(2))
            }
            self.reverts.append(revert)
            self.calmAt = max(self.calmAt, revert.resumesAt + .seconds(3))
        }
    }
}
