// SPDX-License-Identifier: Apache-2.0
// The JSON of the request `gofer.services`.
//
// A client sends it to the answering node itself, as in {"op":"drain","names":["web"],"ports":{}}. Those three fields are always
// present. The answer's payload is a `ServiceAnswer`, or after a failure the client protocol's error object. An unknown `op` gives a
// `bad_request` whose message ends with "not valid JSON".

package import GoferBroke
package import GoferBrokeConfiguration

package struct ServiceRequest: Codable, Sendable {
    package enum Operation: String, Codable, Sendable {
        case add, remove, drain, resume
        /// As `add`, with `instances`. Release 0.3 would ignore that field, but refuses this operation.
        case register
        case report
        /// The instances of these services whose probes have not just passed.
        case unverified
        /// These two wait for the effect of a request that `member` has taken on the topic `gofer.drain`.
        case awaitDrain, awaitResume
        /// Collects `output` from the members that have a failing instance.
        case outputs
        /// The latest outputs of this node's failing checks. Any member may ask.
        case output
        /// Answers once this node no longer offers the sender's instances. Any member may ask.
        case confirm
    }

    package struct Report: Codable, Sendable {
        var health: String
        var check: String?
        var output: String

        package init(health: String, check: String?, output: String) {
            (self.health, self.check, self.output) = (health, check, output)
        }
    }

    package static let key = RequestKey<[UInt8], [UInt8]>("gofer.services")

    package var op: Operation
    /// For `drain`, `resume` and `outputs`, none means all.
    package var names: [String] = []
    package var ports: [String: UInt16] = [:]
    package var instances: [ServiceRegistration]?
    package var report: Report?
    /// For `confirm`, these two take the place of the sender and of `names`.
    package var member: String?
    var ids: [String]?
    /// For `confirm`: whole services, or all if it is empty. They cover instances that only the member's previous process knew.
    var services: [String]?

    package init(op: Operation, names: [String] = [], ports: [String: UInt16] = [:]) {
        (self.op, self.names, self.ports) = (op, names, ports)
    }
}

/// Also the output of `gofer services --json`.
package struct ServiceAnswer: Codable, Sendable {
    package typealias Instance = InstanceAnswer

    /// With outputs of about 1 KiB, the answer stays far below the size of a value.
    static let countMax = 100

    package var services: [Instance] = []
    /// Only in the output of `gofer services list`. Nil if there are none.
    package var absentDrains: [AbsentDrain]?
    /// What the operator should know, although the change was made.
    package var notes: [String]?
    /// The DNS servers that have not confirmed a drain or a removal. A note says the same.
    private var unconfirmed: [String]?
    /// For `confirm`. Release 0.3 ignores `member` and `ids`, and answers without this.
    var checkedIDs: Bool?

    private enum CodingKeys: String, CodingKey {
        case services, notes, unconfirmed, checkedIDs
        case absentDrains = "absent_drains"
    }

    package init(services: [Instance] = []) {
        self.services = services
    }

    /// A list that must be cut begins with the instances that are not offered, because they decide the exit status.
    package init(showing instances: [ServiceInstance], notes given: [String] = [], unconfirmed: [String] = []) {
        var shown = instances
        var notes = Array(given.suffix(Self.countMax))
        if !unconfirmed.isEmpty {
            self.unconfirmed = Array(unconfirmed.prefix(Self.countMax))
            notes.append(Self.note(onUnconfirmed: unconfirmed))
        }
        if instances.count > Self.countMax {
            notes.append("only \(Self.countMax) of \(instances.count) instances are shown")
            shown = instances.filter { !$0.health.isOffered } + instances.filter(\.health.isOffered)
        }
        self.services = shown.prefix(Self.countMax).map { Instance($0) }
        self.notes = notes.isEmpty ? nil : notes
    }

    /// Nodes of releases 0.3 and 0.4 send only the note.
    package var unconfirmedMembers: [String] {
        let start = Self.note(onUnconfirmed: [])
        return self.unconfirmed ?? (self.notes ?? []).filter { $0.hasPrefix(start) }.map { String($0.dropFirst(start.count)) }
    }

    /// Commands of release 0.4 recognise it by its start.
    package static func note(onUnconfirmed members: [String]) -> String {
        let rest = members.count > 100 ? " and \(members.count - 100) more" : ""
        return "these members have not confirmed, so their DNS may still list it: " + members.prefix(100).joined(separator: ", ") + rest
    }
}
