// SPDX-License-Identifier: Apache-2.0
// The operations of a scenario, and their lines in a scenario file.

/// A routine change to a cluster. It begins after the operation before it has ended.
///
///     operation 1.5s roll 0,1,2 0.25s with-data moved
struct ClusterOperation: Sendable, Hashable {
    enum Kind: String, Sendable, CaseIterable {
        /// One node after the other leaves, is down for `time`, starts, and reports that it is synced.
        case roll
        /// One new node after the other starts and reports that it is synced. The oldest member leaves `time` later.
        case replace
        /// New nodes start within `time`.
        case scaleUp = "scale-up"
        /// The nodes leave within `time`.
        case scaleDown = "scale-down"
        /// The nodes leave together, are down for `time`, and start knowing only the cluster's seeds.
        case restart
        /// A node leaves and starts. The new process is killed after `time`, and a third one starts later.
        case failedRestart = "failed-restart"
        /// A node changes the cluster configuration, as `gofer config set` does.
        case configure
        /// The nodes forget all members that have left or died, as after `gofer forget`.
        case forget
        /// The nodes leave together. The first starts again without seeds, and the others start `time` later.
        case coldStart = "cold-start"
        /// The nodes restart with their `sicknesses`, run apart from the others for `time`, and return.
        case sick
        /// The nodes are killed, are down for `time`, and start.
        case crash
        /// The nodes are killed and start again every second or two, for `time`.
        case crashLoop = "crash-loop"
        /// The nodes are killed, and nothing replaces them.
        case fail
        /// The nodes set every key of the table of shared values, and wait up to `time` for a receipt.
        case rewrite
        /// The nodes delete enough keys of that table for a purge.
        case erase
        /// New nodes start behind a narrow link, each with one member as its seed. The next operation does not wait for them.
        case slowJoin = "slow-join"
        /// The operator waits until the nodes are synced. Without faults, each must be within `time`.
        case awaitSync = "await-sync"
        /// The first node writes shared values, is cut off, and is frozen for `time`. Another member deletes those keys, and 20 more.
        case sleep
        /// The network heals, and the operator waits for `time`.
        case wake
        /// The nodes are cut off from all others until `wake`.
        case split
        /// The hosts of the nodes lose their power, and nothing replaces them.
        case powerOff = "power-off"
        /// The nodes leave, and stay down until `start`.
        case stop
        /// The nodes start.
        case start
        /// The first three nodes each join the addresses of all these nodes, and one without a node, as `gofer join` does.
        case join
    }

    var pause = Duration.zero
    var kind: Kind
    var nodes: [Int]
    var time = Duration.zero
    var keepsData = false
    var isMoved = false
    var sicknesses: Set<Sickness> = []
}

/// What an operator and an application do in a scenario.
struct OperationPlan: Sendable, Hashable {
    /// The values that a node stores when it first starts.
    struct Values: Sendable, Hashable {
        var count: Int
        var size: Int
    }

    /// The number of nodes that start at the beginning. Zero means that the scenario has no operations.
    var founders = 0
    /// The oldest members are the seeds.
    var seedCount = 1
    /// By node. Other nodes store two small values.
    var values: [Int: Values] = [:]
    /// The mean time between writes, deletes and values with a TTL. Zero means none.
    var writeInterval = Duration.zero
    /// A scenario file can name the checks to run, so that one fault does not hide another.
    var checks = Set(ApplicationCheck.allCases)
    var operations: [ClusterOperation] = []
    /// Whether the nodes are set up as real ones: all have the same seeds, and a data directory keeps cluster ids and addresses.
    /// The members must then agree after each operation, unless some are stopped or cut off.
    var isHistory = false
    /// In a history, the nodes that have no data directory.
    var withoutDirectory: [Int] = []

    var isEmpty: Bool { self.founders == 0 }

    var nodesNamed: [Int] {
        self.isEmpty ? [] : [self.founders - 1] + self.values.keys + self.withoutDirectory + self.operations.flatMap(\.nodes)
    }

    var settingLines: [String] {
        guard !self.isEmpty else { return [] }
        var lines = ["founders \(self.founders)", "seed-count \(self.seedCount)"]
        lines += self.values.sorted { $0.key < $1.key }.map { "values \($0.key) \($0.value.count) \($0.value.size)" }
        if self.isHistory { lines.append("history") }
        if !self.withoutDirectory.isEmpty {
            lines.append((["without-directory"] + self.withoutDirectory.map { "\($0)" }).joined(separator: " "))
        }
        if self.writeInterval > .zero { lines.append("write-every \(self.writeInterval.text)") }
        if self.checks.count < ApplicationCheck.allCases.count {
            lines.append((["checks"] + self.checks.map(\.rawValue).sorted()).joined(separator: " "))
        }
        for operation in self.operations {
            let nodes = operation.nodes.map { "\($0)" }.joined(separator: ",")
            var flags = (operation.keepsData ? " with-data" : "") + (operation.isMoved ? " moved" : "")
            flags += operation.sicknesses.map { " \($0.rawValue)" }.sorted().joined()
            lines.append("operation \(operation.pause.text) \(operation.kind.rawValue) \(nodes) \(operation.time.text)\(flags)")
        }
        return lines
    }

    /// Returns nil if the setting is not one of the plan's, and otherwise whether it is valid. `founders` must come first.
    mutating func take(setting: String, _ words: inout ScenarioWords) -> Bool? {
        guard setting == "founders" || !self.isEmpty else { return nil }
        switch setting {
        case "founders", "seed-count":
            guard let count = words.natural(), count > 0 else { return false }
            if setting == "founders" { self.founders = count } else { self.seedCount = count }
            return self.seedCount <= 32
        case "values":
            guard let node = words.natural(), let count = words.natural(), let size = words.natural(),
                count <= 10_000, size <= Fault.largestValue, count * size <= 64 << 20
            else { return false }
            self.values[node] = Values(count: count, size: size)
        case "write-every":
            guard let interval = words.duration(), interval >= .milliseconds(10) else { return false }
            self.writeInterval = interval
        case "history": self.isHistory = true
        case "without-directory":
            repeat {
                guard let node = words.natural() else { return false }
                self.withoutDirectory.append(node)
            } while !words.isAtEnd
        case "checks":
            self.checks = []
            while let word = words.next() {
                guard let check = ApplicationCheck(rawValue: word) else { return false }
                self.checks.insert(check)
            }
        case "operation":
            guard let operation = ClusterOperation(&words) else { return false }
            self.operations.append(operation)
        default: return nil
        }
        return true
    }
}

extension ClusterOperation {
    fileprivate init?(_ words: inout ScenarioWords) {
        guard let pause = words.duration(), let kind = words.next().flatMap(Kind.init), let list = words.next(),
            let time = words.duration(), pause >= .zero, time >= .zero
        else { return nil }
        let nodes = list.split(separator: ",", omittingEmptySubsequences: false).map { Int($0) ?? -1 }
        guard nodes.allSatisfy({ $0 >= 0 }) else { return nil }
        self.init(pause: pause, kind: kind, nodes: nodes, time: time)
        while let flag = words.next() {
            switch flag {
            case "with-data": self.keepsData = true
            case "moved": self.isMoved = true
            default:
                guard kind == .sick, let sickness = Sickness(rawValue: flag) else { return nil }
                self.sicknesses.insert(sickness)
            }
        }
    }
}
