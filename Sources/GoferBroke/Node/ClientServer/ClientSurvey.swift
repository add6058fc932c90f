// SPDX-License-Identifier: Apache-2.0
// How a node serves the verbs `survey` and `trace`.

extension ClientMessaging {
    /// Returns whether every live member has had its element.
    func survey(_ message: Requests.Survey, send: ClientSend) async throws(ClientFailure) -> Bool {
        let timeout = try message.callTimeout()
        guard message.check == true else {
            return try await self.gather(Inspection(), from: .live, timeout: timeout, send: send) { _, found in
                ClientItem("report", found.report)
            }
        }
        // The first round finds out what each member has written, and the second whether all others have it.
        var first: [NodeName: InspectionReport] = [:]
        let isComplete = try await self.gather(Inspection(), from: .live, timeout: timeout, send: send) { name, found in
            first[NodeName(name)] = found
            return nil
        }
        guard isComplete, !first.isEmpty else { return isComplete }
        let live = try self.node().members.filter { $0.status < .dead }
        let inspection = Inspection(expected: live.map { .init(name: $0.name, version: first[NodeName($0.name)]?.version) })
        let asking = try self.node().name
        let reporters = first.keys.map(\.text)
        let sample = message.sample == true ? Inspection.checkers(among: reporters, asking: asking, liveCount: live.count) : Set(reporters)
        let patience = min(timeout + Inspection.checkTimeMax, Call.timeoutMax)
        var unreached = Set<String>()
        func checked(_ name: String, _ found: InspectionReport) -> ClientItem? {
            var report = found.report
            // The first round is quicker, so it bounds the skew more tightly.
            report.clockSkew = first.removeValue(forKey: NodeName(name))?.report.clockSkew
            for dial in report.check?.dials ?? [] where dial.outcome != "answered" { unreached.insert(dial.peer) }
            return ClientItem("report", report)
        }
        guard try await self.gather(inspection, from: MemberFilter(names: sample), timeout: patience, send: send, item: checked) else {
            return false
        }
        // Only the other end of a failed dial can show that both directions fail.
        let others = Set(unreached.subtracting(sample).filter { first[NodeName($0)] != nil }.prefix(sample.count))
        if !others.isEmpty {
            guard try await self.gather(inspection, from: MemberFilter(names: others), timeout: patience, send: send, item: checked) else {
                return false
            }
        }
        // The problems of a member that failed the second round, or was not in its sample, still matter.
        for found in first.values {
            guard try await send(ClientItem("report", found.report)) else { return false }
        }
        return true
    }

    /// Returns whether every live member has had its element.
    func trace(_ message: Requests.Trace, send: ClientSend) async throws(ClientFailure) -> Bool {
        let timeout = try message.callTimeout()
        let mark = String(UInt64.random(in: .min ... .max), radix: 16)
        let handle = try self.node().handle
        do throws(GoferBrokeError) {
            try await handle.onLoop("send a marked update") { () throws(GoferBrokeError) in try handle.trace(mark: mark) }
        } catch {
            throw ClientFailure(error)
        }
        // The query must not compete with the update that it measures.
        try? await Task.sleep(for: .milliseconds(250))
        return try await self.ask(Inspection(trace: mark), of: .live, timeout: timeout, send: send) { (name, hop: TraceHop) in
            var hop = hop
            hop.node = name
            return ClientItem("hop", hop)
        }
    }

    private func gather(
        _ inspection: Inspection,
        from filter: MemberFilter,
        timeout: Duration,
        send: ClientSend,
        item: (String, InspectionReport) -> ClientItem?
    ) async throws(ClientFailure) -> Bool {
        let asked = ClientTime.now().milliseconds
        return try await self.ask(inspection, of: filter, timeout: timeout, send: send) { (name, found: InspectionReport) in
            var found = found
            let (clock, answered) = (min(max(found.report.clock, 0), .max / 2), ClientTime.now().milliseconds)
            found.report.node = name
            found.report.clockSkew = clock < asked ? clock - asked : max(clock - answered, 0)
            return item(name, found)
        }
    }

    /// Sends the element that `item` makes of each answer, and `failed` for each member without one.
    private func ask<Answer: Decodable>(
        _ inspection: Inspection,
        of filter: MemberFilter,
        timeout: Duration,
        send: ClientSend,
        item: (String, Answer) -> ClientItem?
    ) async throws(ClientFailure) -> Bool {
        let answers = try self.startQuery(Inspection.key, try ClientJSON.encode(inspection), to: filter, timeout: timeout)
        return try await Self.forward(answers, send: send) { answer in
            guard case .success(let bytes) = answer.result else { return ClientItem(answer) }
            guard let decoded = try? ClientJSON.decode(Answer.self, from: bytes) else {
                let code = ClientFailure.Code.badAnswer.rawValue
                return ClientItem("failed", NoReplyAnswer(node: answer.member, code: code, message: "its answer is not a report"))
            }
            return item(answer.member, decoded)
        }
    }
}
