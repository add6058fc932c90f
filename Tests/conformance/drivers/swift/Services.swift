// SPDX-License-Identifier: Apache-2.0
// The Swift driver's commands for the service catalog.

import GoferBroke

extension ServiceCatalog {
    func perform(_ verb: String, _ word: [String]) async throws -> [[String]] {
        switch verb {
        case "service-announce": try await self.announce(definition(word))
        case "service-withdraw": try await self.withdraw(word[0])
        case "service-report":
            try await self.report(.init(rawValue: word[2]), of: word[0], check: given(word[1]), output: text(fromHex: word[3]))
        case "service-drain": try await self.drain(given(word[0]))
        case "service-resume": try await self.resume(given(word[0]))
        case "service-restart": try await self.announceRestart(grace: milliseconds(word[0]))
        case "service-list": return try self.instances(of: given(word[0])).map(item)
        case "service-pick": return [item(try self.pick(word[0]))]
        case "service-watch":
            Task.detached {
                for await instances in self.watch(word[0]) {
                    say(["* instances"] + instances.map { "\($0.id)=\($0.health)" })
                }
            }
        default: throw BadCommand(word: verb)
        }
        return []
    }
}

private func given(_ word: String) -> String? { word.isEmpty || word == "0" ? nil : word }

private func definition(_ word: [String]) throws -> ServiceDefinition {
    var definition = try ServiceDefinition(word[0], port: parse(word[1]), id: given(word[2]), address: given(word[3]))
    definition.weight = try parse(word[4])
    definition.warningWeight = try given(word[5]).map { try parse($0, as: UInt16.self) }
    definition.timeToLive = try given(word[6]).map(milliseconds)
    definition.tags = word[7].split(separator: ",").map(String.init)
    for pair in word[8].split(separator: ",") {
        let key = pair.prefix { $0 != "=" }
        definition.metadata[String(key)] = String(pair.dropFirst(key.count + 1))
    }
    if let id = given(word[9]) {
        definition.checks = [try .init(id: id, timeToLive: given(word[10]).map(milliseconds), grace: milliseconds(word[11]))]
    }
    return definition
}

private func item(_ instance: ServiceInstance) -> [String] {
    func count(_ time: Duration?) -> Int { Int((time ?? .zero) / .milliseconds(1)) }
    var words = [instance.service, instance.node, instance.id, instance.authority, "\(instance.health)", hex(instance.output.utf8)]
    words += [instance.zone ?? "", "\(instance.weight)", "\(instance.warningWeight)"]
    words += instance.tags
    words += instance.metadata.map { "\($0)=\($1)" }
    return words + instance.checks.map { "\($0.id):\($0.health):\(count($0.timeToLive)):\(count($0.grace))" }
}
