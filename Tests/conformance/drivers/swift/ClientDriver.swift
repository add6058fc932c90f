// SPDX-License-Identifier: Apache-2.0
// The Swift driver as a client of `gofer node`.

import GoferBroke
import Logging

actor ClientDriver {
    private typealias Topic = RequestKey<String, String>

    private let client: GossipClient
    private var announcement: Announcement?
    private var flag: FollowedValue<Bool>?
    private var group: FollowedGroup?
    private var service: FollowedService?
    private var isReleased = false

    /// Reading the input blocks, which must not take a thread from the tasks.
    @MainActor
    static func run(settings: [String: String]) async throws {
        let driver = try ClientDriver(settings: settings)
        say(["* ready"])
        answerCommands { try await driver.perform($0, $1) }
        await driver.client.close()
    }

    private init(settings: [String: String]) throws {
        var configuration = GossipClient.Configuration(node: settings["Node"])
        configuration.timeout = try milliseconds(need(settings["Timeout"]))
        configuration.heartbeatInterval = try milliseconds(need(settings["Heartbeat"]))
        configuration.settleTime = try milliseconds(need(settings["Settle"]))
        if let ca = settings["CA"] {
            configuration.security.mode = .require
            configuration.security.ca = .file(ca)
            configuration.security.certificate = try .file(need(settings["Cert"]))
            configuration.security.key = try .file(need(settings["Key"]))
            configuration.security.crl = try .file(need(settings["CRL"]))
        }
        self.client = try GossipClient(configuration: configuration, logger: Logger(label: "driver") { _ in LogLines() })
    }

    private func perform(_ verb: String, _ word: [String]) async throws -> [[String]] {
        switch verb {
        case "announce": self.announcement = try await self.client.announce(word[0], port: parse(word[1]))
        case "report": try await need(self.announcement).report(.init(rawValue: word[0]), output: word[1])
        case "withdraw": try await need(self.announcement).withdraw()
        case "follow":
            self.flag = try await self.client.follow(SharedKey<Bool>(word[0], word[1]), default: false)
            self.group = try await self.client.follow(group: word[0])
            self.service = try await self.client.follow(service: word[2])
        case "read": return [[try await self.client.shared.value(of: SharedKey<String>(word[0], word[1])) ?? ""]]
        case "write": try await self.client.shared.set(SharedKey<String>(word[0], word[1]), to: word[2])
        case "call": return [[try await self.client.request(Topic(word[1]), word[2], to: word[0], timeout: .seconds(30))]]
        case "watch": self.watch(DeltaLabel(word[0]))
        case "serve": _ = try await self.client.serve(Topic(word[0])) { payload, _ in try await self.handle(payload) }
        case "release": self.isReleased = true
        case "close": await self.client.close()
        default: return try self.readMemory(verb, word)
        }
        return []
    }

    private func readMemory(_ verb: String, _ word: [String]) throws -> [[String]] {
        let (flag, group, service) = try (need(self.flag), need(self.group), need(self.service))
        switch (verb, word.first) {
        case ("followed", _): return [["\(flag.value)"], group.entries.keys.map { "\($0)" }, service.instances.map(\.id)]
        case ("ages", _): return [[flag.age, group.age, service.age].map { "\($0 / Duration.seconds(1))" }]
        case ("pick", _): return [[try service.pick().authority]]
        case ("convert", "bool"): return [["\(group.value(of: word[1], default: word[2] == "true"))"]]
        case ("convert", "int"): return [["\(group.value(of: word[1], default: try parse(word[2], as: Int.self)))"]]
        case ("convert", "float64"): return [["\(group.value(of: word[1], default: try parse(word[2], as: Double.self)))"]]
        case ("convert", "string"): return [[hex(group.value(of: word[1], default: text(fromHex: word[2])).utf8)]]
        case ("spin", let count?):
            let reads = try 0..<parse(count, as: Int.self)
            // The lock in `say` calls gettid the first time that a thread releases it, which is after the write.
            say(["* warmed", "\(reads.count { _ in flag.value })"])
            say(["* spinning"])
            say(["* spun", "\(reads.count { _ in flag.value })"])
            return []
        default: throw BadCommand(word: verb)
        }
    }

    private func watch(_ group: DeltaLabel) {
        Task {
            for try await change in self.client.changes(group: group) {
                say(["* own", "\(change.key)", change.delta?.value(as: String.self) ?? "deleted"])
            }
        }
        Task {
            for try await change in self.client.shared.changes(group: group) {
                say(["* shared", "\(change.key)", change.entry?.value(as: String.self) ?? "deleted"])
            }
        }
    }

    private func handle(_ payload: String) async throws -> String {
        say(["* handling", payload])
        while payload == "hold", !self.isReleased { try await Task.sleep(for: .milliseconds(10)) }
        return payload
    }
}

private func need<Value>(_ value: Value?) throws -> Value {
    guard let value else { throw BadCommand(word: "no \(Value.self)") }
    return value
}
