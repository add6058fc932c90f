// SPDX-License-Identifier: Apache-2.0
// The settings of a scenario with half-working members, and their printed form.

/// How a member half works.
enum Ailment: Sendable, Hashable {
    /// Its link carries this much in each direction.
    case slow(bytesPerSecond: Int)
    /// Its process is paused and runs in turns, and needs `turnCost` for each input.
    case starved(paused: Duration, running: Duration, turnCost: Duration)
    /// Packets to and from it are lost if they carry more bytes than this.
    case mtuHole(largestSegment: Int)
    /// Its process is killed, and starts again with its data.
    case crashLoop(down: Duration, running: Duration)

    /// Whether a request to the member can stay without an answer for as long as the ailment lasts.
    /// A starved member may be too late for each new link's handshake or PING, so that its links are replaced again and again.
    var mayDeliverNothing: Bool {
        switch self {
        case .mtuHole, .starved: true
        case .slow, .crashLoop: false
        }
    }

    var text: String {
        switch self {
        case .slow(let rate): "slow \(rate)"
        case .starved(let paused, let running, let turnCost): "starved \(paused.text) \(running.text) \(turnCost.text)"
        case .mtuHole(let size): "mtu-hole \(size)"
        case .crashLoop(let down, let running): "crash-loop \(down.text) \(running.text)"
        }
    }

    init?(_ words: inout ScenarioWords) {
        switch words.next() {
        case "slow":
            guard let rate = words.positive() else { return nil }
            self = .slow(bytesPerSecond: rate)
        case "starved":
            guard let paused = words.period(), let running = words.period(), let turnCost = words.duration() else { return nil }
            self = .starved(paused: paused, running: running, turnCost: turnCost)
        case "mtu-hole":
            guard let size = words.positive() else { return nil }
            self = .mtuHole(largestSegment: size)
        case "crash-loop":
            guard let down = words.period(), let running = words.period() else { return nil }
            self = .crashLoop(down: down, running: running)
        default: return nil
        }
    }
}

/// What is wrong from ``onset`` until the calm, what the healthy members do meanwhile, and how long they may take.
///
///     half-working from 8.0s acts-every 0.3s
///     limits delivery 5.0s sync 7.0s suspicions 3
///     sick 0 starved 0.9s 0.1s 0.001s
///     regions a b c a c
///     steady-writer 100 2000 400
///     joiner 5
struct HalfWorkingProfile: Sendable, Hashable {
    struct SickMember: Sendable, Hashable {
        var node: Int
        var ailment: Ailment
    }

    /// The link between the regions a and c is down. Region b reaches both.
    enum Region: String, Sendable, CaseIterable {
        case a, b, c
    }

    /// What ``writer`` writes without a pause.
    struct SteadyLoad: Sendable, Hashable {
        var writesPerSecond: Int
        var size: Int
        var keyCount: Int
    }

    struct Limits: Sendable, Hashable {
        /// For a value or a call between healthy members.
        var delivery = Duration.seconds(5)
        /// For a healthy process, from its start.
        var sync = Duration.seconds(7)
        /// How often one healthy process may suspect others.
        var suspicions = 3
    }

    /// The node that renews a value with a TTL, and has the steady load.
    static let writer = 1

    var onset = Duration.seconds(8)
    /// The mean time between two random writes or calls in the cluster.
    var interval = Duration.milliseconds(300)
    var limits = Limits()
    var sick: [SickMember] = []
    /// By node. Empty if no link between regions is down.
    var regions: [Region] = []
    var load: SteadyLoad?
    /// Nodes that only a step starts.
    var joiners: [Int] = []

    var nodesNamed: [Int] {
        self.sick.map(\.node) + self.regions.indices + self.joiners + [Self.writer]
    }

    func isSick(_ place: NodePlace) -> Bool {
        self.sick.contains { $0.node == Int(place.slot) }
    }

    var settingLines: [String] {
        var lines = [
            "half-working from \(self.onset.text) acts-every \(self.interval.text)",
            "limits delivery \(self.limits.delivery.text) sync \(self.limits.sync.text) suspicions \(self.limits.suspicions)",
        ]
        lines += self.sick.map { "sick \($0.node) \($0.ailment.text)" }
        if !self.regions.isEmpty { lines.append("regions " + self.regions.map(\.rawValue).joined(separator: " ")) }
        if let load = self.load { lines.append("steady-writer \(load.writesPerSecond) \(load.size) \(load.keyCount)") }
        return lines + self.joiners.map { "joiner \($0)" }
    }

    /// Reads the rest of one of its lines. Returns false if it is malformed.
    mutating func take(setting: String, _ words: inout ScenarioWords) -> Bool {
        switch setting {
        case "half-working":
            guard words.next() == "from", let onset = words.period() else { return false }
            guard words.next() == "acts-every", let interval = words.period() else { return false }
            self.onset = onset
            self.interval = interval
        case "limits":
            guard words.next() == "delivery", let delivery = words.period() else { return false }
            guard words.next() == "sync", let sync = words.period() else { return false }
            guard words.next() == "suspicions", let suspicions = words.natural() else { return false }
            self.limits = Limits(delivery: delivery, sync: sync, suspicions: suspicions)
        case "sick":
            guard let node = words.natural(), let ailment = Ailment(&words) else { return false }
            self.sick.append(SickMember(node: node, ailment: ailment))
        case "regions":
            while let word = words.next() {
                guard let region = Region(rawValue: word) else { return false }
                self.regions.append(region)
            }
        case "steady-writer":
            guard let rate = words.positive(), let size = words.positive(), let keyCount = words.positive() else { return false }
            guard rate <= 100_000, size <= Fault.largestValue else { return false }
            self.load = SteadyLoad(writesPerSecond: rate, size: size, keyCount: keyCount)
        case "joiner":
            guard let node = words.natural() else { return false }
            self.joiners.append(node)
        default: return false
        }
        return true
    }
}

extension ScenarioWords {
    fileprivate mutating func positive() -> Int? {
        self.natural().flatMap { $0 > 0 ? $0 : nil }
    }

    /// A time after which something may repeat. With zero, the simulation would never advance.
    fileprivate mutating func period() -> Duration? {
        self.duration().flatMap { $0 >= .milliseconds(1) ? $0 : nil }
    }
}
