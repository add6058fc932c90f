// SPDX-License-Identifier: Apache-2.0
// What each verb needs, and which elements of a stream a client may see.

extension ClientAccess {
    private typealias Rule = ClientScope.Rule

    /// What a request needs from a client that has a scope.
    private enum Need {
        case nothing
        case all(Rule)
        case writingEach([ClientKeyGroup])
        /// The verb concerns only what the client has opened or written itself.
        case anyRule(ClientScope.Right)
        /// A stream that leaves out what the client may not see.
        case filtered(Rule)
        case viewOfCluster
        case administration
    }

    /// The switch has no default, so that a new verb does not compile without a rule.
    private static func need(of message: ClientRequestMessage) -> Need {
        let (group, key, name) = (Self.names(message.group), Self.names(message.key), Self.names(message.name))
        switch message.verb {
        case .get, .sharedGet: return .all(Rule(.readValue, group, keys: key))
        case .list, .watch, .sharedList, .sharedWatch: return .filtered(Rule(.readValue, group, keys: key))
        case .set, .delete, .sharedSet, .sharedDelete: return .all(Rule(.writeValue, group, keys: key))
        case .sharedDeleteMany: return .all(Rule(.writeValue, group, keys: .init(message.prefix?.label.bytes ?? [], isPrefix: true)))
        case .confirm, .sharedConfirm: return .writingEach(message.groups ?? [])
        case .sync, .sharedSync: return .anyRule(.writeValue)
        case .services, .servicesWatch: return .filtered(Rule(.readService, name))
        case .announce: return .all(Rule(.writeService, Self.names(message.instance?.service)))
        case .announceRenew, .withdraw, .reportHealth: return .anyRule(.writeService)
        case .request, .query, .event, .emit: return .all(Rule(.callTopic, name))
        case .serve, .serveUpdate: return .all(Rule(.serveTopic, name))
        case .answer: return .anyRule(.serveTopic)
        case .userEvents: return .filtered(Rule(.serveTopic, message.name == Call.anyTopic ? .all : name))
        case .members, .waitSynced: return .nothing
        case .events, .tags, .info, .explain: return .viewOfCluster
        // Tags offer and drain services.
        case .tagsSet, .tagsDelete, .configShow, .configSet, .leave, .join, .forget, .monitor, .security, .survey, .trace:
            return .administration
        }
    }

    private static func names(_ label: ClientLabel?) -> ClientScope.Names { label.map { .init($0.label.bytes) } ?? .all }
    private static func names(_ name: String?) -> ClientScope.Names { name.map { .init(Array($0.utf8)) } ?? .all }

    /// Throws `forbidden` unless the client may make the request. The error does not depend on what the node holds.
    package func check(_ message: ClientRequestMessage) throws(ClientFailure) {
        guard let scope = self.scope else {
            if self == .readWrite || ClientVerb.readOnly.contains(message.verb) { return }
            throw self.refusal(to: "use \(message.verb.rawValue)")
        }
        // The members that a service's tag selects would show where that service runs.
        for tag in (message.tags ?? [:]).keys.sorted() where message.verb != .tagsSet {
            guard let prefix = ["service.", "offline."].first(where: tag.hasPrefix) else { continue }
            let rule = Rule(.readService, Self.names(String(tag.dropFirst(prefix.count))))
            if !scope.allows(allOf: rule) { throw Self.lacks(rule) }
        }
        switch Self.need(of: message) {
        case .nothing: return
        case .all(let rule): if !scope.allows(allOf: rule) { throw Self.lacks(rule) }
        case .writingEach(let groups):
            for part in groups {
                for key in part.keys {
                    let rule = Rule(.writeValue, Self.names(part.group), keys: Self.names(key))
                    if !scope.allows(allOf: rule) { throw Self.lacks(rule) }
                }
            }
        case .filtered(let rule): if !scope.allows(someOf: rule) { throw Self.lacks(rule) }
        case .anyRule(let right): if !scope.allows(someOf: Rule(right, .all)) { throw Self.lacks(Rule(right, .all)) }
        case .viewOfCluster where self.seesCluster: return
        case .viewOfCluster, .administration: throw self.refusal(to: "use \(message.verb.rawValue)")
        }
    }

    /// The same for one rule. With `isFiltered`, a right to a part of it is enough.
    package func check(_ rule: ClientScope.Rule, isFiltered: Bool = false) throws(ClientFailure) {
        guard self.allows(rule) || (isFiltered && self.scope?.allows(someOf: rule) == true) else { throw Self.lacks(rule) }
    }

    /// The same for every binary message.
    func checkFileTransfer() throws(ClientFailure) {
        guard self == .readWrite else { throw self.refusal(to: "transfer files") }
    }

    /// Whether the stream that `message` opens may have elements that the client must not see.
    func filters(_ message: ClientRequestMessage) -> Bool {
        guard let scope = self.scope, case .filtered(let rule) = Self.need(of: message) else { return false }
        return !scope.allows(allOf: rule)
    }

    /// Whether the client may see an element of such a stream.
    func shows(_ item: ClientItem) -> Bool {
        func reads(_ group: ClientLabel, _ key: ClientLabel) -> Bool {
            self.allows(Rule(.readValue, Self.names(group), keys: Self.names(key)))
        }
        switch item.body {
        case let body as DeltaAnswer: return reads(body.group, body.key)
        case let body as KeyAnswer: return reads(body.group, body.key)
        case let body as SharedValueAnswer: return reads(body.group, body.key)
        case let body as SharedKeyAnswer: return reads(body.group, body.key)
        case let body as InstanceAnswer: return self.allows(Rule(.readService, Self.names(body.service)))
        case let body as InstanceKey: return self.allows(Rule(.readService, Self.names(body.service)))
        case let body as IncomingAnswer: return self.allows(Rule(.serveTopic, Self.names(body.name)))
        default: return ["started", "synced", "lagged"].contains(item.event)
        }
    }

    /// Every client may learn whether its own node has joined.
    func visiblePart(of answer: MembersAnswer) -> MembersAnswer {
        guard !self.seesCluster else { return answer }
        var part = answer
        part.members = answer.members.filter { $0.name.utf8.elementsEqual(answer.selfName.utf8) }
        for index in part.members.indices { part.members[index].tags = [:] }
        return part
    }

    /// The error for something that no rule can allow.
    package func refusal(to action: String) -> ClientFailure {
        switch self {
        case .application:
            ClientFailure(.forbidden, "a member of ClientSocketGroup cannot \(action); do that as root or as the node's user")
        case .scoped: ClientFailure(.forbidden, "a token with rules cannot \(action); use a token with a role")
        case .readOnly, .readWrite:
            ClientFailure(.forbidden, "this client is read-only and cannot \(action); use a read-write token or certificate")
        }
    }

    private static func lacks(_ rule: Rule) -> ClientFailure {
        guard rule.isReserved else {
            return ClientFailure(
                .forbidden,
                "the token has no rule that allows \(rule.text.clientQuoted); add one in the node's token file"
            )
        }
        let advice = "use the socket as root or as the node's user, or a read-write token"
        return ClientFailure(.forbidden, "\(rule.names.pattern.clientQuoted) is reserved for the node's operators; \(advice)")
    }
}
