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

private func instance(_ id: String, _ port: UInt16, _ health: ServiceInstance.Health = .healthy, of service: String = "web")
    -> ServiceInstance
{
    var instance = ServiceInstance(service: service, node: "a", host: "h", port: port, health: health)
    instance.id = id
    return instance
}

extension HandlerLedger {
    fileprivate init(_ filters: [Set<ScriptHandler.Filter>] = [[.service(nil)]], stored: HandlerState? = nil, setup: HandlerSetup? = nil) {
        self.init(backlogs: filters.map { HandlerBacklog(filters: $0, lengthMax: 2) }, stored: stored, setup: setup)
    }

    fileprivate mutating func list(_ instances: [ServiceInstance], of service: String? = nil) {
        self.post(self.differences(from: instances, in: service.map { .service($0) } ?? .catalog))
    }

    /// Observes a member event, and then the catalog that the members' tags give.
    fileprivate mutating func follow(_ event: GossipEvent) {
        self.observe(event)
        let members = self.state.members.values.filter { !self.unconfirmed.contains(.member($0.id)) }.sorted { $0.name < $1.name }
        self.list(
            members.flatMap {
                member($0.name, $0.tags, $0.status == .join ? .alive : $0.status == .failed ? .dead : .left, host: $0.address).services
            }
        )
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
    fileprivate func restarted(_ setup: HandlerSetup? = nil) throws -> HandlerLedger {
        var state = HandlerState()
        for entry in self.state.entries {
            let isApplied = state.apply(try JSONDecoder().decode(HandlerState.Entry.self, from: JSONEncoder().encode(entry)))
            #expect(isApplied)
        }
        return HandlerLedger(stored: state, setup: setup)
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
            ledger.follow(event)
            #expect(ledger.runAll() == (line.map { ["web a \($0)"] } ?? []), "\(event)")
        }
        #expect(ledger.state.subjects.isEmpty)
    }

    @Test func aBusyHandlerGetsTheNewestStateOfItsOwnServices() {
        var ledger = HandlerLedger([[.service("web"), .member(.join)], [.service("db")], [.member(.join)]])
        ledger.follow(.snapshot([member("a", ["service.web": "80", "service.db": "5"]), member("b", web)]))
        ledger.follow(.memberUpdated(member("a", ["offline.web": "80 draining", "service.db": "5"])))
        ledger.follow(.lagged(3))
        ledger.follow(.snapshot([member("a", ["offline.web": "80 draining", "service.db": "5"])]))
        #expect(ledger.runAll(of: 0) == ["member-join", "web a 10.0.0.1 80 draining", "web b 10.0.0.1 80 gone"])
        #expect(ledger.runAll(of: 1) == ["db a 10.0.0.1 5 healthy"])
        #expect(ledger.runAll(of: 2) == ["member-join"])
        #expect(ledger.state.members.count == 1)
    }

    @Test func anInterruptedRunIsRepeatedWithTheNewestStateAndHoldsUpNothing() {
        var ledger = HandlerLedger()
        ledger.follow(.snapshot([member("a", web), member("b", web)]))
        #expect(ledger.backlogs[0].take()?.kind == "service")
        ledger.follow(.memberDied(member("b", web, .dead)))
        ledger.finishRun(of: 0, isComplete: false)
        #expect(ledger.runAll() == ["web b 10.0.0.1 80 dead"])
        #expect(ledger.backlogs[0].hasInterrupted)
        ledger.backlogs[0].retry()
        #expect(ledger.runAll() == ["web a 10.0.0.1 80 healthy"])
    }

    @Test func aRestartReportsEveryInstanceAndEachEndThatIsNotFinished() throws {
        var before = HandlerLedger([[.service(nil)], [.service(nil)]])
        before.follow(.snapshot(["kept", "removed", "reaped", "unfinished"].map { member($0, web) }))
        before.follow(.memberUpdated(member("unfinished", [:])))
        before.runAll(of: 0)
        #expect(before.backlogs[1].take() != nil)

        var ledger = try before.restarted()
        let members = [member("kept", web), member("removed", [:]), member("unfinished", [:])]
        ledger.follow(.snapshot(members))
        #expect(ledger.runAll() == ["web kept 10.0.0.1 80 healthy"])
        ledger.removeUnconfirmed { _ in true }
        #expect(ledger.runAll().sorted() == ["reaped", "removed", "unfinished"].map { "web \($0) 10.0.0.1 80 gone" })

        var again = try ledger.restarted()
        again.follow(.snapshot(members))
        again.removeUnconfirmed { _ in true }
        #expect(again.runAll() == ["web kept 10.0.0.1 80 healthy"])
    }

    @Test func newFactsAreOnlyInVariables() throws {
        var (ledger, heavy) = (HandlerLedger(), instance("../a *", 81, .warning))
        heavy.warningWeight = 7
        ledger.list([instance("web", 80, .unreachable), heavy])
        let event = ledger.backlogs[0].take()
        #expect(event?.input == Array("web\ta\th\t80\tfailing\t\nweb\ta\th\t81\thealthy\t\n".utf8))
        #expect(
            event?.ownVariables == [
                "INSTANCE_IDS": "web %2E.%2Fa%20%2A", "INSTANCE_STATES": "unreachable warning", "INSTANCE_WEIGHTS": "1 7",
            ]
        )
    }

    @Test func theLongestIdsFitIntoAVariable() {
        var ledger = HandlerLedger()
        ledger.list((100..<400).map { instance("\($0)" + String(repeating: "/", count: 197), 80) })
        let ids = ledger.backlogs[0].take()?.ownVariables["INSTANCE_IDS"] ?? ""
        ledger.finishRun(of: 0, isComplete: true)
        let rest = ledger.runAll()
        #expect(ids.utf8.count < 128_000 && ids.split(separator: " ").count + rest.count == 300)
    }

    @Test func aChangeStoresOneInstanceAndANodesLastLineIsAnOfferedOne() {
        var ledger = HandlerLedger()
        ledger.list([instance("db", 5, of: "db"), instance("one", 81), instance("two", 82)])
        ledger.runAll()
        _ = ledger.takeChangedEntries()
        ledger.list([instance("one", 81), instance("two", 82, .failing)], of: "web")
        #expect(ledger.runAll() == ["web a h 82 failing", "web a h 81 healthy"])
        #expect(ledger.takeChangedEntries().map { $0.instance?.port } == [82])
    }

    @Test func anInstanceFollowsTheAddressOfItsMembersHostName() {
        var (ledger, a) = (HandlerLedger(), member("a", [:], host: "h"))
        ledger.observe(.memberJoined(a), addresses: ["h": "10.0.0.1"])
        ledger.post([InstanceRecord(instance("web", 80)).resolved(to: "10.0.0.1")])
        ledger.runAll()
        a.generation += 1
        ledger.observe(.memberRestarted(a), addresses: ["h": "10.0.0.2"])
        #expect(ledger.runAll() == ["web a 10.0.0.2 80 healthy"])
        ledger.list([instance("web", 80, .dead)])
        #expect(ledger.runAll() == ["web a 10.0.0.2 80 dead"])
    }

    @Test(arguments: [true, false]) func anAnnouncedRestartRepeatsNothingIfTheHandlersHadFinished(hasFinished: Bool) throws {
        var before = HandlerLedger()
        before.list([instance("one", 81), instance("two", 82)])
        if hasFinished { before.runAll() }
        before.prepareRestart(HandlerSetup([]))
        var ledger = try before.restarted(HandlerSetup([]))
        let (instances, lines) = ([instance("one", 81), instance("two", 83)], ["web a h 81 healthy", "web a h 83 healthy"])
        ledger.list([])
        ledger.list(instances)
        #expect(ledger.runAll() == (hasFinished ? [lines[1]] : lines))
        var afterCrash = try ledger.restarted(HandlerSetup([]))
        afterCrash.list(instances)
        #expect(afterCrash.runAll() == lines)
    }

    @Test func theInstancesInAnOlderStateAreKept() throws {
        let line = """
            {"name":"a","generation":1,"status":"member-join","endpoint":"h:1","address":"h","tags":{"service.web":"80"},"unfinished":[],
            "goneInstances":[{"service":"db","node":"a","address":"h","port":5,"health":"gone","output":""}]}
            """
        let record = try JSONDecoder().decode(MemberRecord.self, from: Data(line.utf8))
        var ledger = try HandlerLedger(stored: HandlerState(members: [record.id: record])).restarted()
        ledger.removeUnconfirmed { _ in true }
        #expect(ledger.runAll().sorted() == ["db a h 5 gone", "web a h 80 gone"])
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
