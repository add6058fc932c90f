// SPDX-License-Identifier: Apache-2.0
// What script handlers are told about service instances.

import Foundation
import GoferBrokeConfiguration
import Testing

@testable import GoferBroke
@testable import GoferBrokeAgent
@testable import gofer

private let web = ["service.web": "80"]

private func member(_ name: String, _ tags: [String: String], _ status: Member.Status = .alive, host: String = "10.0.0.1") -> Member {
    var member = Member(name: name, generation: 1, status: status, address: Endpoint(host: host, port: 1))
    member.tags = tags
    return member
}

extension HandlerLedger {
    fileprivate init(_ filters: [Set<ScriptHandler.Filter>] = [[.service(nil)]], stored: HandlerState? = nil) {
        self.init(backlogs: filters.map { HandlerBacklog(filters: $0, lengthMax: 2) }, stored: stored)
    }

    /// Finishes all waiting runs. Returns the lines of service events with spaces for tabs, and the kinds of other events.
    @discardableResult
    fileprivate mutating func runAll(of handler: Int = 0) -> [String] {
        var lines: [String] = []
        while let event = self.backlogs[handler].take() {
            let input = String(decoding: event.input, as: UTF8.self).split(separator: "\n")
            lines += event.kind == "service" ? input.map { $0.split(separator: "\t").joined(separator: " ") } : [event.kind]
            self.finishRun(of: handler, isComplete: true)
        }
        return lines
    }

    /// The ledger of the next start, with the state as the file has it.
    fileprivate func restarted() throws -> HandlerLedger {
        var state = HandlerState()
        for entry in self.state.subjects.map(self.state.entry) {
            let isApplied = state.apply(try JSONDecoder().decode(HandlerState.Entry.self, from: JSONEncoder().encode(entry)))
            #expect(isApplied)
        }
        return HandlerLedger(stored: state)
    }
}

@Suite struct HandlerServiceTests {
    @Test func eachChangeOfAnInstanceIsReportedAndNothingElse() {
        var ledger = HandlerLedger()
        let steps: [(GossipEvent, String?)] = [
            (.memberJoined(member("a", [:])), nil),
            (.memberUpdated(member("a", ["offline.web": "80 starting"])), "10.0.0.1 80 starting"),
            (.memberUpdated(member("a", ["offline.web": "80 failing no route"])), "10.0.0.1 80 failing no route"),
            (.memberUpdated(member("a", web)), "10.0.0.1 80 healthy"),
            (.memberUpdated(member("a", ["service.web": "80", "role": "x"])), nil),
            (.memberSuspected(member("a", web, .suspect)), nil),
            (.memberUpdated(member("a", ["service.web": "81"])), "10.0.0.1 81 healthy"),
            (.memberUpdated(member("a", ["service.web": "81"], host: "10.0.0.2")), "10.0.0.2 81 healthy"),
            (.memberUpdated(member("a", [:])), "10.0.0.2 81 gone"),
            (.memberUpdated(member("a", web)), "10.0.0.1 80 healthy"),
            (.memberLeft(member("a", web, .left)), "10.0.0.1 80 gone"),
            (.memberRestarted(member("a", web)), "10.0.0.1 80 healthy"),
            (.memberDied(member("a", web, .dead)), "10.0.0.1 80 dead"),
            (.memberForgotten(member("a", web, .dead)), "10.0.0.1 80 gone"),
        ]
        for (event, line) in steps {
            ledger.observe(event)
            #expect(ledger.runAll() == (line.map { ["web a \($0)"] } ?? []), "\(event)")
        }
        #expect(ledger.state == HandlerState())
    }

    @Test func aBusyHandlerGetsTheNewestStateOfItsOwnServices() {
        var ledger = HandlerLedger([[.service("web"), .member(.join)], [.service("db")], [.member(.join)]])
        ledger.observe(.snapshot([member("a", ["service.web": "80", "service.db": "5"]), member("b", web)]))
        ledger.observe(.memberUpdated(member("a", ["offline.web": "80 draining", "service.db": "5"])))
        ledger.observe(.lagged(3))
        ledger.observe(.snapshot([member("a", ["offline.web": "80 draining", "service.db": "5"])]))
        #expect(ledger.runAll(of: 0) == ["member-join", "web a 10.0.0.1 80 draining", "web b 10.0.0.1 80 gone"])
        #expect(ledger.runAll(of: 1) == ["db a 10.0.0.1 5 healthy"])
        #expect(ledger.runAll(of: 2) == ["member-join"])
        #expect(ledger.state.members.count == 1)
    }

    @Test func anInterruptedRunIsRepeatedWithTheNewestStateAndHoldsUpNothing() {
        var ledger = HandlerLedger()
        ledger.observe(.snapshot([member("a", web), member("b", web)]))
        #expect(ledger.backlogs[0].take()?.kind == "service")
        ledger.observe(.memberDied(member("b", web, .dead)))
        ledger.finishRun(of: 0, isComplete: false)
        #expect(ledger.runAll() == ["web b 10.0.0.1 80 dead"])
        #expect(ledger.backlogs[0].hasInterrupted)
        ledger.backlogs[0].retry()
        #expect(ledger.runAll() == ["web a 10.0.0.1 80 healthy"])
    }

    @Test func aRestartReportsEveryInstanceAndEachEndThatIsNotFinished() throws {
        var before = HandlerLedger([[.service(nil)], [.service(nil)]])
        before.observe(.snapshot(["kept", "removed", "reaped", "unfinished"].map { member($0, web) }))
        before.observe(.memberUpdated(member("unfinished", [:])))
        before.runAll(of: 0)
        #expect(before.backlogs[1].take() != nil)

        var ledger = try before.restarted()
        let members = [member("kept", web), member("removed", [:]), member("unfinished", [:])]
        ledger.observe(.snapshot(members))
        #expect(ledger.runAll() == ["web kept 10.0.0.1 80 healthy", "web removed 10.0.0.1 80 gone", "web unfinished 10.0.0.1 80 gone"])
        ledger.removeUnconfirmed { _ in true }
        #expect(ledger.runAll() == ["web reaped 10.0.0.1 80 gone"])

        var again = try ledger.restarted()
        again.observe(.snapshot(members))
        again.removeUnconfirmed { _ in true }
        #expect(again.runAll() == ["web kept 10.0.0.1 80 healthy"])
    }

    @Test func shortLivedNamesDoNotAccumulateBehindABusyScript() {
        var backlog = ServiceBacklog(filters: [.service(nil)])
        for number in 0..<ServiceBacklog.transientCountMax + 10 {
            let record = InstanceRecord(service: "s\(number)", node: "a", address: "", port: 80, health: "healthy", output: "")
            backlog.add(record, isNew: true)
            backlog.add(record.gone, isNew: false)
        }
        #expect(backlog.count == ServiceBacklog.transientCountMax)
    }
}
