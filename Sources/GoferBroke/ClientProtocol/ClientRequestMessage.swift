// SPDX-License-Identifier: Apache-2.0
// What a client asks, as JSON. docs/CLIENT.md describes every request.

/// What a client can ask for.
package enum ClientVerb: String, Codable, Sendable, Hashable, CaseIterable {
    /// Who is in the cluster.
    case members
    /// One value.
    case get
    /// Set an own value of the node.
    case set
    /// Delete an own value of the node.
    case delete
    /// A stream of changes of values.
    case watch
    /// A stream of what happens in the cluster.
    case events
    /// The node and its counters.
    case info
    /// What the node knows about a member, and why.
    case explain
    /// The cluster configuration in force.
    case configShow = "config_show"
    /// Change the cluster configuration for everyone.
    case configSet = "config_set"
    /// Leave the cluster and stop.
    case leave
    /// A stream of the current values, sorted.
    case list
    /// Add seeds and report the outcome of each.
    case join
    /// Remove a dead or departed member from every node.
    case forget
    /// A stream of the node's log.
    case monitor
    /// The TLS status that each member has published.
    case security
    /// The node's own tags.
    case tags
    /// Add or replace tags of the node.
    case tagsSet = "tags_set"
    /// Remove tags of the node.
    case tagsDelete = "tags_delete"
    /// Wait until the node has caught up with its peers.
    case waitSynced = "wait_synced"
    /// Ask one member.
    case request
    /// A stream of the answers of several members.
    case query
    /// Send a user event.
    case event
    /// Send a user event without waiting for confirmations.
    case emit
    /// A stream of the user events that the node receives.
    case userEvents = "user_events"
    /// A stream of requests and queries for the client to answer.
    case serve
    /// Answer one call of a `serve` stream.
    case answer
    /// A stream of what each member reports about itself.
    case survey
    /// A stream of the hops by which a marked update reached the members.
    case trace
    /// Renew the lease of a `serve` stream, or drain it.
    case serveUpdate = "serve_update"
    /// One shared value.
    case sharedGet = "shared_get"
    /// A stream of the shared values, sorted.
    case sharedList = "shared_list"
    /// Set a shared value.
    case sharedSet = "shared_set"
    /// Delete a shared value.
    case sharedDelete = "shared_delete"
    /// A stream of changes of shared values.
    case sharedWatch = "shared_watch"
    /// Delete the shared values of a group or of a key prefix.
    case sharedDeleteMany = "shared_delete_many"
    /// Wait until the node's own values are on disk.
    case sync
    /// Wait until the shared values are on the node's disk.
    case sharedSync = "shared_sync"
    /// A stream of the service instances, sorted.
    case services
    /// A stream of the service instances, and then of their changes.
    case servicesWatch = "services_watch"
    /// Offer a service instance for as long as the connection holds it.
    case announce
    /// Renew the leases of the connection's instances.
    case announceRenew = "announce_renew"
    /// End the connection's hold on an instance.
    case withdraw
    /// Report the health of an instance that the connection holds.
    case reportHealth = "report_health"
    /// Wait until other members have the latest changes of many own values.
    case confirm
    /// The same for shared values.
    case sharedConfirm = "shared_confirm"

    /// All but those that need a lasting connection.
    package static let overHTTP = Self.allCases.filter { ![.announce, .announceRenew, .withdraw, .reportHealth].contains($0) }

    /// The verbs that change nothing. A read-only client can use no other, so a new verb is forbidden until it is listed here.
    package static let readOnly: Set<Self> = [
        .members, .get, .watch, .events, .info, .explain, .configShow, .list, .monitor, .security, .tags, .waitSynced, .userEvents,
        .survey, .sharedGet, .sharedList, .sharedWatch, .services, .servicesWatch,
    ]

    /// Whether the answer is a stream.
    package var isStream: Bool {
        [
            .watch, .events, .list, .monitor, .query, .userEvents, .serve, .survey, .trace, .sharedList, .sharedWatch, .services,
            .servicesWatch,
        ].contains(self)
    }

    /// Whether the verb is about shared values.
    package var isShared: Bool { self.rawValue.hasPrefix("shared_") }

    /// The name without the prefix `shared_`, for a sentence.
    package var action: String { self.isShared ? String(self.rawValue.dropFirst("shared_".count)) : self.rawValue }

    /// The fields that a request may have beside `verb`, and whether each must be there.
    package var fields: [(name: String, isRequired: Bool)] {
        let change = [("sync", false), ("wait", false), ("timeout_ms", false)]
        switch self {
        case .members, .events, .info, .configShow, .leave, .security, .tags, .sync, .sharedSync, .announceRenew: return []
        case .announce:
            let ages = [("age_ms", false), ("report_age_ms", false)]
            return [("instance", true), ("lease_ms", false), ("health", false), ("output", false)] + ages
        case .withdraw: return [("id", true)]
        case .reportHealth: return [("id", true), ("health", true), ("output", false), ("check", false)]
        case .get: return [("node", false), ("group", true), ("key", true)]
        case .set:
            let options = [("ttl_ms", false), ("ordered", false), ("if_bytes", false), ("if_absent", false)]
            return [("group", true), ("key", true), ("type", false), ("value", true)] + options + change
        case .sharedGet: return [("group", true), ("key", true)]
        case .sharedSet: return [("group", true), ("key", true), ("type", false), ("value", true), ("ttl_ms", false)] + change
        case .delete, .sharedDelete: return [("group", true), ("key", true)] + change
        case .sharedDeleteMany: return [("group", true), ("prefix", false), ("all", false)] + change
        case .confirm, .sharedConfirm: return [("groups", true), ("wait", true), ("timeout_ms", false)]
        case .watch, .sharedWatch: return [("group", false), ("key", false), ("mark_synced", false)]
        case .sharedList: return [("group", false), ("key", false)]
        case .list: return [("node", false), ("group", false), ("key", false)]
        case .join: return [("addresses", true), ("timeout_ms", false)]
        case .monitor: return [("level", false)]
        case .explain, .forget: return [("node", true)]
        case .configSet: return [("key", true), ("value", true)]
        case .tagsSet: return [("tags", true)]
        case .tagsDelete: return [("keys", true)]
        case .waitSynced, .trace: return [("timeout_ms", false)]
        case .survey: return [("check", false), ("timeout_ms", false)]
        case .request: return [("node", true), ("name", true), ("payload", false), ("bulk", false), ("timeout_ms", false)]
        case .query, .event: return [("name", true), ("payload", false), ("nodes", false), ("tags", false), ("timeout_ms", false)]
        case .services: return [("name", false), ("unverified", false)]
        case .servicesWatch: return [("name", false), ("lost", false), ("remembered", false)]
        case .emit: return [("name", true), ("payload", false), ("nodes", false), ("tags", false)]
        case .userEvents: return [("name", false)]
        case .serve: return [("name", true)]
        case .serveUpdate: return [("name", true), ("lease_ms", false), ("drain", false)]
        case .answer: return [("call", true), ("payload", false), ("code", false), ("message", false)]
        }
    }
}

/// Some keys of one group.
package struct ClientKeyGroup: Codable, Sendable, Hashable {
    /// The most keys in all groups of a request.
    package static let keyCountMax = 32_768

    package var group: ClientLabel
    package var keys: [ClientLabel]
}

/// A request of a client. Made by the functions below; what comes from a client is checked whole.
package struct ClientRequestMessage: Codable, Sendable, Hashable {
    /// What is asked for.
    package var verb: ClientVerb
    /// Whose value, or about whom; nil means the node that answers.
    package var node: String?
    /// A key group.
    package var group: ClientLabel?
    /// A key, of a delta or of the configuration.
    package var key: ClientLabel?
    /// The type of the value; nil means `string`.
    package var type: String?
    /// A value.
    package var value: ClientValue?
    /// How long a value lives.
    package var ttlMilliseconds: UInt64?
    /// Whether the answer waits until the change is on disk. Released nodes refuse the field, so it is nil unless it is wanted.
    package var sync: Bool?
    /// The seeds to add.
    package var addresses: [String]?
    /// How long to wait for seeds or members.
    package var timeoutMilliseconds: UInt64?
    /// The lowest log level to send.
    package var level: String?
    /// Whether a write gets its version after all earlier ones. Nil unless it is wanted, like `sync`.
    package var ordered: Bool?
    /// The bytes that the key must still have for a `set` to happen.
    package var ifBytes: ClientPayload?
    /// Whether a `set` happens only if the key has no value.
    package var ifAbsent: Bool?
    /// The members that must have a change before the answer comes.
    package var wait: ClientWait?
    /// The tags to set, or those that a member must have.
    package var tags: [String: String]?
    /// The tags to delete.
    package var keys: [String]?
    /// The members to select; nil means any.
    package var nodes: [String]?
    /// The name of a request, query or user event.
    package var name: String?
    /// The input or the answer of a call; nil means no bytes.
    package var payload: ClientPayload?
    /// Whether a request uses a connection of its own.
    package var bulk: Bool?
    /// The number of the call to answer.
    package var call: UInt64?
    /// The error code with which a call is answered.
    package var code: String?
    /// The cause that goes with `code`.
    package var message: String?
    /// Whether the members of a survey also compare their state and dial each other.
    package var check: Bool?
    /// How long a served name is safe from other clients.
    package var leaseMilliseconds: UInt64?
    /// Whether a `serve` stream gets no further calls.
    package var drain: Bool?
    /// The beginning of the keys to delete.
    package var prefix: ClientLabel?
    /// Whether all keys of the group are deleted.
    package var all: Bool?
    /// Whether a watch sends the element `synced`.
    package var marksSynced: Bool?
    /// The instance to announce.
    package var instance: ClientInstance?
    /// The id of an instance.
    package var id: String?
    /// The state of an instance.
    package var health: String?
    /// The cause of that state.
    package var output: String?
    /// The field `check` of `report_health`.
    package var checkID: String?
    /// How long ago the application announced the instance; nil means now.
    package var ageMilliseconds: UInt64?
    /// How long ago the application made the report in `health`; nil means now.
    package var reportAgeMilliseconds: UInt64?
    /// Whether `services` lists only the node's own instances with a probe that has not passed its latest run in this process.
    package var unverified: Bool?
    /// Whether `services_watch` also sends what a pick needs to fall back.
    package var includesLost: Bool?
    /// Instances from an earlier `services_watch`, whose end the node is to report even if it never had them.
    package var remembered: [InstanceKey]?
    /// The keys to confirm.
    package var groups: [ClientKeyGroup]?

    /// Makes a request.
    package init(
        _ verb: ClientVerb,
        node: String? = nil,
        group: DeltaLabel? = nil,
        key: DeltaLabel? = nil,
        type: DeltaValueType? = nil,
        value: ClientValue? = nil,
        ttlMilliseconds: UInt64? = nil
    ) {
        self.verb = verb
        self.node = node
        self.group = group.map(ClientLabel.init)
        self.key = key.map(ClientLabel.init)
        self.type = type?.description
        self.value = value
        self.ttlMilliseconds = ttlMilliseconds
    }

    private struct Field: CodingKey {
        var stringValue: String
        var intValue: Int? { nil }

        init(stringValue: String) {
            self.stringValue = stringValue
        }

        init?(intValue: Int) {
            return nil
        }
    }

    /// Reads a request. Unknown verbs, unknown fields and missing ones are refused by name.
    package init(from decoder: any Decoder) throws {
        let container: KeyedDecodingContainer<Field>
        do {
            container = try decoder.container(keyedBy: Field.self)
        } catch {
            throw ClientFailure(.badRequest, "a request must be a JSON object")
        }
        self.verb = try ClientRequestMessage.verb(container)
        let known = self.verb.fields
        for name in container.allKeys.map(\.stringValue).sorted() where name != "verb" && !known.contains(where: { $0.name == name }) {
            let list = known.isEmpty ? "takes no fields" : "takes \(known.map(\.name).joined(separator: ", "))"
            throw ClientFailure(.badRequest, "unknown field \(name.clientQuoted); \(self.verb.rawValue) \(list)")
        }
        for (name, isRequired) in known where isRequired && !container.contains(Field(stringValue: name)) {
            throw ClientFailure(.badRequest, "\(self.verb.rawValue) needs the field \"\(name)\"")
        }
        self.node = try container.field("node", "a string")
        self.group = try container.field("group", "a string or {\"base64\": …}")
        self.key = try container.field("key", "a string or {\"base64\": …}")
        self.type = try container.field("type", "a string")
        do {
            self.value = try container.field("value", "a string, a number, true, false or {\"base64\": …}")
        } catch let failure as ClientFailure {
            guard self.verb == .set || self.verb == .sharedSet, Self.isStructure(Field(stringValue: "value"), in: container) else {
                throw failure
            }
            let advice = "send an object or an array as JSON text in a string, and give its type as \"type\":\"string\""
            throw ClientFailure(failure.code, "\(failure.message); \(advice)")
        }
        self.ttlMilliseconds = try container.field("ttl_ms", "a number of milliseconds")
        self.sync = try container.field("sync", "true or false")
        self.addresses = try container.field("addresses", "an array of strings")
        self.timeoutMilliseconds = try container.field("timeout_ms", "a number of milliseconds")
        self.level = try container.field("level", "a string")
        self.ordered = try container.field("ordered", "true or false")
        self.ifBytes = try container.field("if_bytes", "a string or {\"base64\": …}")
        self.ifAbsent = try container.field("if_absent", "true or false")
        self.wait = try container.field("wait", ClientWait.expected)
        self.tags = try container.field("tags", "an object whose values are strings")
        self.keys = try container.field("keys", "an array of strings")
        self.nodes = try container.field("nodes", "an array of strings")
        self.name = try container.field("name", "a string")
        self.payload = try container.field("payload", "a string or {\"base64\": …}")
        self.bulk = try container.field("bulk", "true or false")
        self.call = try container.field("call", "the number of a call")
        self.code = try container.field("code", "a string")
        self.message = try container.field("message", "a string")
        if self.verb == .reportHealth {
            self.checkID = try container.field("check", "a string")
        } else {
            self.check = try container.field("check", "true or false")
        }
        self.marksSynced = try container.field("mark_synced", "true or false")
        self.instance = try Self.instance(container)
        self.id = try container.field("id", "a string")
        self.health = try container.field("health", "a string")
        self.output = try container.field("output", "a string")
        self.leaseMilliseconds = try container.field("lease_ms", "a number of milliseconds")
        self.ageMilliseconds = try container.field("age_ms", "a number of milliseconds")
        self.reportAgeMilliseconds = try container.field("report_age_ms", "a number of milliseconds")
        self.includesLost = try container.field("lost", "true or false")
        self.remembered = try container.field("remembered", "an array of objects with service, node and id")
        self.groups = try container.field("groups", "an array of objects with group and keys")
        self.unverified = try container.field("unverified", "true or false")
        self.drain = try container.field("drain", "true or false")
        self.prefix = try container.field("prefix", "a string or {\"base64\": …}")
        self.all = try container.field("all", "true or false")
        if self.verb.isStream, self.key != nil, self.group == nil {
            throw ClientFailure(.badRequest, "\(self.verb.rawValue) takes a key only together with a group")
        }
        if self.verb.isStream, self.group?.label.bytes.isEmpty == true {
            throw ClientFailure(.badRequest, "the field \"group\" is empty; omit it to \(self.verb.action) all groups")
        }
    }

    private static func instance(_ container: KeyedDecodingContainer<Field>) throws -> ClientInstance? {
        guard let instance: ClientInstance = try container.field("instance", ClientInstance.expected) else { return nil }
        let names = try container.nestedContainer(keyedBy: Field.self, forKey: Field(stringValue: "instance")).allKeys.map(\.stringValue)
        guard let name = names.filter({ ClientInstance.CodingKeys(rawValue: $0) == nil }).min() else { return instance }
        throw ClientFailure(.badRequest, "unknown field \(name.clientQuoted); \"instance\" must be \(ClientInstance.expected)")
    }

    /// Whether a field is an array, or an object other than `{"base64": …}`.
    private static func isStructure(_ field: Field, in container: KeyedDecodingContainer<Field>) -> Bool {
        if (try? container.nestedUnkeyedContainer(forKey: field)) != nil { return true }
        return (try? container.nestedContainer(keyedBy: Field.self, forKey: field))?.contains(Field(stringValue: "base64")) == false
    }

    private static func verb(_ container: KeyedDecodingContainer<Field>) throws(ClientFailure) -> ClientVerb {
        let list = ClientVerb.allCases.map(\.rawValue).joined(separator: ", ")
        guard let word = try? container.decode(String.self, forKey: Field(stringValue: "verb")) else {
            throw ClientFailure(.badRequest, "a request needs the field \"verb\", one of \(list)")
        }
        guard let verb = ClientVerb(rawValue: word) else {
            throw ClientFailure(.unknownVerb, "unknown verb \(word.clientQuoted); the verbs are \(list)")
        }
        return verb
    }

    /// Writes a request; what is nil is left out.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: Field.self)
        try container.encode(self.verb.rawValue, forKey: Field(stringValue: "verb"))
        try container.encodeIfPresent(self.node, forKey: Field(stringValue: "node"))
        try container.encodeIfPresent(self.group, forKey: Field(stringValue: "group"))
        try container.encodeIfPresent(self.key, forKey: Field(stringValue: "key"))
        try container.encodeIfPresent(self.type, forKey: Field(stringValue: "type"))
        try container.encodeIfPresent(self.value, forKey: Field(stringValue: "value"))
        try container.encodeIfPresent(self.ttlMilliseconds, forKey: Field(stringValue: "ttl_ms"))
        try container.encodeIfPresent(self.sync, forKey: Field(stringValue: "sync"))
        try container.encodeIfPresent(self.addresses, forKey: Field(stringValue: "addresses"))
        try container.encodeIfPresent(self.timeoutMilliseconds, forKey: Field(stringValue: "timeout_ms"))
        try container.encodeIfPresent(self.level, forKey: Field(stringValue: "level"))
        try container.encodeIfPresent(self.ordered, forKey: Field(stringValue: "ordered"))
        try container.encodeIfPresent(self.ifBytes, forKey: Field(stringValue: "if_bytes"))
        try container.encodeIfPresent(self.ifAbsent, forKey: Field(stringValue: "if_absent"))
        try container.encodeIfPresent(self.wait, forKey: Field(stringValue: "wait"))
        try container.encodeIfPresent(self.tags, forKey: Field(stringValue: "tags"))
        try container.encodeIfPresent(self.keys, forKey: Field(stringValue: "keys"))
        try container.encodeIfPresent(self.nodes, forKey: Field(stringValue: "nodes"))
        try container.encodeIfPresent(self.name, forKey: Field(stringValue: "name"))
        try container.encodeIfPresent(self.payload, forKey: Field(stringValue: "payload"))
        try container.encodeIfPresent(self.bulk, forKey: Field(stringValue: "bulk"))
        try container.encodeIfPresent(self.call, forKey: Field(stringValue: "call"))
        try container.encodeIfPresent(self.code, forKey: Field(stringValue: "code"))
        try container.encodeIfPresent(self.message, forKey: Field(stringValue: "message"))
        try container.encodeIfPresent(self.check, forKey: Field(stringValue: "check"))
        try container.encodeIfPresent(self.leaseMilliseconds, forKey: Field(stringValue: "lease_ms"))
        try container.encodeIfPresent(self.drain, forKey: Field(stringValue: "drain"))
        try container.encodeIfPresent(self.prefix, forKey: Field(stringValue: "prefix"))
        try container.encodeIfPresent(self.all, forKey: Field(stringValue: "all"))
        try container.encodeIfPresent(self.marksSynced, forKey: Field(stringValue: "mark_synced"))
        try container.encodeIfPresent(self.instance, forKey: Field(stringValue: "instance"))
        try container.encodeIfPresent(self.id, forKey: Field(stringValue: "id"))
        try container.encodeIfPresent(self.health, forKey: Field(stringValue: "health"))
        try container.encodeIfPresent(self.output, forKey: Field(stringValue: "output"))
        try container.encodeIfPresent(self.checkID, forKey: Field(stringValue: "check"))
        try container.encodeIfPresent(self.ageMilliseconds, forKey: Field(stringValue: "age_ms"))
        try container.encodeIfPresent(self.reportAgeMilliseconds, forKey: Field(stringValue: "report_age_ms"))
        try container.encodeIfPresent(self.includesLost, forKey: Field(stringValue: "lost"))
        try container.encodeIfPresent(self.remembered, forKey: Field(stringValue: "remembered"))
        try container.encodeIfPresent(self.groups, forKey: Field(stringValue: "groups"))
        try container.encodeIfPresent(self.unverified, forKey: Field(stringValue: "unverified"))
    }

    /// The type of the value, by its name.
    package func valueType() throws(ClientFailure) -> DeltaValueType {
        guard let type else { return .string }
        guard let known = DeltaValueType(name: type) else {
            let list = DeltaValueType.all.map(\.description).joined(separator: ", ")
            throw ClientFailure(.badRequest, "unknown type \(type.clientQuoted); the types are \(list)")
        }
        return known
    }

    /// The bytes of the value. If it does not fit its type, the error says what to change.
    package func valueBytes() throws(ClientFailure) -> [UInt8] {
        let type = try self.valueType()
        guard let value else { throw ClientFailure(.badRequest, "set needs the field \"value\"") }
        do {
            return try value.bytes(of: type)
        } catch {
            let fitting: DeltaValueType
            switch value {
            case .text:
                let advice = type == .bytes ? "write it as {\"base64\":\"…\"}" : "write it without quotes"
                throw ClientFailure(error.code, "\(error.message); \(advice)")
            case .base64: fitting = .bytes
            case .signed: fitting = .int
            case .unsigned: fitting = .uint64
            case .number: fitting = .float64
            case .bool: fitting = .bool
            }
            guard self.type == nil else { throw error }
            throw ClientFailure(error.code, "a value that is not a string needs a type; give one, such as \"type\":\"\(fitting)\"")
        }
    }
}

extension KeyedDecodingContainer {
    /// A field that may be absent, or an error that names it.
    fileprivate func field<Value: Decodable>(_ name: String, _ expected: String) throws -> Value? where Key: CodingKey {
        guard let key = Key(stringValue: name), self.contains(key) else { return nil }
        do {
            return try self.decode(Value.self, forKey: key)
        } catch let failure as ClientFailure {
            throw ClientFailure(failure.code, "field \"\(name)\": \(failure.message)")
        } catch {
            throw ClientFailure(.badRequest, "field \"\(name)\" must be \(expected)")
        }
    }
}

extension String {
    /// The text in quotes, shortened and on one line, for a sentence about what was found.
    var clientQuoted: String {
        var shown = "\""
        for (count, scalar) in self.unicodeScalars.enumerated() {
            if count == 64 { return shown + "…\"" }
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: shown += "\\u{\(String(scalar.value, radix: 16))}"
            default: shown.unicodeScalars.append(scalar)
            }
        }
        return shown + "\""
    }
}
