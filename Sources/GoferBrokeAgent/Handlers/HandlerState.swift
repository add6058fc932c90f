// SPDX-License-Identifier: Apache-2.0
// The members and values that script handlers know of, or still have to be told about.

internal import GoferBroke
internal import GoferBrokeConfiguration

/// A member as handlers see it.
struct MemberRecord: Sendable, Equatable, Codable {
    typealias Event = ScriptHandler.MemberEvent

    var name: String
    var generation: UInt64
    /// The event that gave the member its status: `join` while it lives, then `failed` or `leave`, and finally `reap`.
    var status: Event
    /// The advertised host and port.
    var endpoint: String
    /// The address field of a script's input.
    var address: String
    var tags: [String: String]
    /// The events that some handler has not finished.
    var unfinished: [Event] = []
    /// The instances whose end some handler has not finished. It is optional, because the files of older releases lack it.
    var goneInstances: [InstanceRecord]?

    /// The name's bytes, because Swift considers some different names equal.
    var id: [UInt8] { Array(self.name.utf8) }

    /// The member's current service instances.
    var instances: [InstanceRecord] {
        let status: Member.Status = self.status == .join ? .alive : self.status == .failed ? .dead : .left
        return ServiceInstance.list(node: self.name, host: self.address, status: status, tags: self.tags).map {
            InstanceRecord(
                service: $0.service,
                node: self.name,
                address: self.address,
                port: $0.port,
                health: $0.health.rawValue,
                output: $0.output
            )
        }
    }

    /// The events that remain to be told when `later` follows `earlier`: those that the later ones do not contradict.
    static func merge(_ earlier: [Event], _ later: [Event]) -> [Event] {
        later.reduce(earlier) { events, event in
            switch event {
            case .join: return [.join] + events.filter { $0 == .update }
            case .update, .reap: return events.filter { $0 != event } + [event]
            case .failed, .leave: return events.filter { ($0 == .failed || $0 == .leave) && $0 != event } + [event]
            }
        }
    }
}

/// A service instance as handlers see it.
struct InstanceRecord: Sendable, Hashable, Codable {
    struct ID: Hashable {
        let member: [UInt8]
        let service: String
    }

    private static let goneHealth = "gone"

    var service: String
    var node: String
    var address: String
    var port: UInt16
    /// The instance's health, or `gone` if it no longer exists.
    var health: String
    var output: String

    var id: ID { ID(member: Array(self.node.utf8), service: self.service) }
    var isGone: Bool { self.health == Self.goneHealth }

    /// The record that reports the end of this instance.
    var gone: InstanceRecord {
        var record = self
        (record.health, record.output) = (Self.goneHealth, "")
        return record
    }
}

/// One key of one member, or one shared key.
struct ValueID: Sendable, Hashable, Codable {
    /// Empty for a shared key.
    let owner: [UInt8]
    let group: [UInt8]
    let key: [UInt8]

    var isShared: Bool { self.owner.isEmpty }

    /// Host facts have a lane of their own.
    var lane: DeltaLane { self.group.elementsEqual("system".utf8) ? .system : .user }

    var deletion: DeltaChange {
        DeltaChange(
            participant: String(decoding: self.owner, as: UTF8.self),
            generation: 0,
            lane: self.lane,
            group: DeltaLabel(bytes: self.group),
            key: DeltaLabel(bytes: self.key),
            delta: nil
        )
    }
}

extension DeltaChange {
    /// A shared change as the ledger takes it. The participant is the writer, and empty for a deletion.
    init(_ change: SharedChange) {
        let (writer, group, key) = (change.entry?.writer ?? "", change.group, change.key)
        let delta = change.entry.map {
            Delta(participant: writer, generation: 0, group: group, key: key, version: 0, type: $0.type, bytes: $0.bytes)
        }
        self.init(participant: writer, generation: 0, group: group, key: key, delta: delta)
    }
}

/// What an event or a change is about. A service instance belongs to its member.
enum HandlerSubject: Sendable, Hashable {
    case member([UInt8])
    case value(ValueID)
}

/// What a restarted node needs to bring its handlers up to date.
///
/// An entry is added before a script runs for it, and removed only after every handler has finished its removal. All handlers share
/// it, so it stays correct when the list of handlers changes.
struct HandlerState: Sendable, Equatable {
    /// One line of the state file. Exactly one field is set.
    struct Entry: Sendable, Codable {
        var member: MemberRecord?
        var removedMember: [UInt8]?
        var value: ValueID?
        var removedValue: ValueID?
    }

    var members: [[UInt8]: MemberRecord] = [:]
    var values: Set<ValueID> = []

    var subjects: [HandlerSubject] { self.members.keys.map { .member($0) } + self.values.map { .value($0) } }

    func entry(for subject: HandlerSubject) -> Entry {
        switch subject {
        case .member(let id): return self.members[id].map { Entry(member: $0) } ?? Entry(removedMember: id)
        case .value(let id): return self.values.contains(id) ? Entry(value: id) : Entry(removedValue: id)
        }
    }

    /// Returns false for an entry without content.
    mutating func apply(_ entry: Entry) -> Bool {
        if let member = entry.member {
            self.members[member.id] = member
        } else if let id = entry.removedMember {
            self.members[id] = nil
        } else if let id = entry.value {
            self.values.insert(id)
        } else if let id = entry.removedValue {
            self.values.remove(id)
        } else {
            return false
        }
        return true
    }
}
