// SPDX-License-Identifier: Apache-2.0
// How a node answers the surveys and traces of other members.

internal import GoferBrokeMembership

extension GossipNode {
    /// How long a member waits for missing state, for a new connection, and for a trace mark.
    static let inspectionPatience = Duration.seconds(2)
    private static let listedCountMax = 16
    private static let absentCountMax = 4
    private static let linkCountMax = 64
    private static let pollInterval = Duration.milliseconds(50)

    func serveInspections() {
        // This fails only if the node is closing or out of memory. Surveys then report `no_handler` for it.
        _ = try? self.serve(Inspection.key) { [weak self] payload, _ in
            guard let self else { throw GoferBrokeError.closed("inspect the node") }
            let inspection = try ClientJSON.decode(Inspection.self, from: payload)
            if let mark = inspection.time { return try ClientJSON.encode(TraceTime(age: self.age(of: mark))) }
            if let mark = inspection.trace { return try ClientJSON.encode(try await self.hop(of: mark)) }
            return try ClientJSON.encode(try await self.report(expecting: inspection.expected))
        }
    }

    // MARK: Reports

    /// The open links, sorted by peer.
    package var linkReports: [NodeReport.Link] {
        self.handle.members().filter { !$0.isSelf && $0.links > 0 }.prefix(Self.linkCountMax).map { member in
            let report = self.detector.report(of: member.name)
            let phi = report?.phi ?? 0
            return NodeReport.Link(
                peer: member.name,
                kind: (member.link ?? .direct).rawValue,
                roundTrip: report?.roundTrip.map { Int64(clamping: $0.clampedMicroseconds) },
                phi: phi.isFinite ? (min(max(phi, 0), 1e6) * 1_000).rounded() / 1_000 : 1e6
            )
        }
        .sorted { $0.peer < $1.peer }
    }

    private func report(expecting expected: [Inspection.Expected]?) async throws -> InspectionReport {
        var check: NodeReport.Check?
        if let expected { check = try await self.check(against: expected) }
        let version = try self.handle.versions(of: [self.name]).first
        let (info, links) = (self.clientDoor.info(of: self), self.linkReports)
        let report = NodeReport(node: self.name, info: info, links: links, clock: ClientTime.now().milliseconds, check: check)
        return InspectionReport(report: report, version: version)
    }

    private func check(against expected: [Inspection.Expected]) async throws -> NodeReport.Check {
        let names = Set(expected.map { NodeName($0.name) })
        let answered = Set(expected.filter { $0.version != nil }.map { NodeName($0.name) })
        async let dials = self.dial(among: answered)
        async let refused = self.refusedDials(outside: answered)
        let behind = try await self.waitForState(of: expected.filter { $0.version != nil })
        let members = self.handle.members()
        let statuses = Dictionary(members.map { (NodeName($0.name), $0.status) }) { first, _ in first }
        let disputed = expected.compactMap { member -> (String, String)? in
            guard let status = statuses[NodeName(member.name)] else { return (member.name, "unknown") }
            return status >= .dead ? (member.name, status.description) : nil
        }
        let unexpected = members.filter { $0.status < .dead && !names.contains(NodeName($0.name)) }.map(\.name).sorted()
        // Live members come first, so that the limit does not hide them.
        let revoked = self.memberSecurity.filter { $0.isRevoked && $0.member.status != .left }.map(\.member).sorted {
            $0.status < $1.status
        }
        return NodeReport.Check(
            behind: Array(behind.prefix(Self.listedCountMax)),
            disputed: Dictionary(disputed.prefix(Self.listedCountMax)) { first, _ in first },
            unexpected: Array(unexpected.prefix(Self.listedCountMax)),
            dials: await dials + refused,
            revoked: revoked.prefix(Self.listedCountMax).map(\.name)
        )
    }

    /// Returns the members whose state is still missing. Versions only grow, so changes in the meantime do not matter.
    private func waitForState(of members: [Inspection.Expected]) async throws -> [String] {
        let deadline = ContinuousClock.now + Self.inspectionPatience
        var missing = members
        while true {
            missing = zip(missing, try self.handle.versions(of: missing.map(\.name))).compactMap { member, known in
                member.version.map(known.isBehind) == true ? member : nil
            }
            guard !missing.isEmpty, ContinuousClock.now < deadline else { return missing.map(\.name) }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Dials the 16 members that are nearest in the order of names, so that in most cases each of them also dials this node.
    private func dial(among names: Set<NodeName>) async -> [NodeReport.Dial] {
        let ring = self.handle.members().filter { $0.isSelf || names.contains(NodeName($0.name)) }.sorted { $0.name < $1.name }
        guard let own = ring.firstIndex(where: \.isSelf) else { return [] }
        let targets = ring.indices.filter { index in
            let distance = abs(index - own)
            return index != own && min(distance, ring.count - distance) <= Self.listedCountMax / 2 && ring[index].reachability != .behindNAT
        }
        return await self.dial(targets.map { ring[$0] }, retries: true)
    }

    /// Dials a few members that are dead or did not report, because a TLS refusal shows that they run and why they are cut off.
    private func refusedDials(outside names: Set<NodeName>) async -> [NodeReport.Dial] {
        guard self.security.mode != .off else { return [] }
        let absent = self.handle.members().filter {
            !$0.isSelf && $0.status != .left && $0.reachability != .behindNAT && !names.contains(NodeName($0.name))
        }
        return await self.dial(Array(absent.shuffled().prefix(Self.absentCountMax)), retries: false).filter { $0.tls != nil }
    }

    private func dial(_ members: [Member], retries: Bool) async -> [NodeReport.Dial] {
        await withTaskGroup(of: NodeReport.Dial?.self) { group in
            for member in members {
                group.addTask { await self.dial(member, retries: retries) }
            }
            return await group.reduce(into: []) { dials, dial in dials += dial.map { [$0] } ?? [] }.sorted { $0.peer < $1.peer }
        }
    }

    private func dialOnce(_ member: Member) async -> DialResult? {
        let outcome = self.inspector.expectDial(to: member.name)
        defer { self.inspector.forget(outcome, ofDialTo: member.name) }
        guard (try? self.handle.dial(member, timeout: Self.inspectionPatience)) != nil else { return nil }
        return await self.processRuntime.withTimeout(Self.inspectionPatience + .seconds(1)) { await outcome.value() }
    }

    private func dial(_ member: Member, retries: Bool) async -> NodeReport.Dial? {
        var result = await self.dialOnce(member)
        // One lost packet or a short pause must not look like a firewall.
        if retries, result?.outcome == .unreachable, result?.refusal == nil { result = await self.dialOnce(member) }
        let word: String
        switch result?.outcome {
        case .answered: word = "answered"
        case .refused: word = "refused"
        case .unreachable: word = "unreachable"
        case .otherIdentity: word = "other_identity"
        case .newerGeneration: word = "restarted"
        case nil: return nil
        }
        let refusal = result?.refusal.map { NodeReport.Refusal(reason: $0.reason.rawValue, message: $0.detail) }
        return NodeReport.Dial(peer: member.name, outcome: word, tls: refusal)
    }

    // MARK: Traces

    private static var microseconds: Int64 { Int64(clamping: CoreClock.nanoseconds / 1_000) }

    private func age(of mark: String) -> Int64? {
        self.inspector.arrival(of: mark).map { Self.microseconds - Int64(clamping: $0.time) }
    }

    private func hop(of mark: String) async throws -> TraceHop {
        let deadline = ContinuousClock.now + Self.inspectionPatience
        while self.inspector.arrival(of: mark) == nil, ContinuousClock.now < deadline {
            try await Task.sleep(for: Self.pollInterval)
        }
        guard let arrival = self.inspector.arrival(of: mark) else {
            throw ClientFailure(.timedOut, "the marked update did not arrive within \(Self.inspectionPatience)")
        }
        var hop = TraceHop(node: self.name, parent: arrival.parent, pulled: arrival.isPulled)
        guard let parent = arrival.parent else { return hop }
        // The parent read its clock between the question and the answer, so each answer bounds its arrival time on our clock.
        let question = try ClientJSON.encode(Inspection(time: mark))
        let arrived = Int64(clamping: arrival.time)
        var (least, most) = (Int64(0), Int64.max)
        for _ in 0..<4 {
            let asked = Self.microseconds
            guard let answer = try? await self.request(Inspection.key, question, to: parent, timeout: .seconds(1)) else { break }
            let answered = Self.microseconds
            guard let age = try? ClientJSON.decode(TraceTime.self, from: answer).age, (0...86_400_000_000).contains(age) else { break }
            least = max(least, arrived - (answered - age))
            most = min(most, arrived - (asked - age))
        }
        guard most != .max else { return hop }
        hop.uncertainty = max(most - least, 0) / 2
        hop.delay = least + max(most - least, 0) / 2
        return hop
    }
}
