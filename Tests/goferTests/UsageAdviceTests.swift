// SPDX-License-Identifier: Apache-2.0
// What gofer says about a wrong command line, and the other spellings that it accepts.

import ArgumentParser
import GoferBroke
import Testing

@testable import gofer

@Suite("Usage advice")
struct UsageAdviceTests {
    private func sentence(_ words: String) -> String {
        let arguments = NodeArguments.normalized(words.split(separator: " ").map(String.init))
        do {
            _ = try Gofer.parseAsRoot(arguments)
            return "accepted"
        } catch {
            return UsageAdvice(arguments).sentence(for: error, isJSON: false)
        }
    }

    @Test(arguments: [
        ("node --port 1", "node-port"), ("node --host h", "node-ip"), ("node --join h", "seed"), ("node --data-dir=d", "data-directory"),
        ("node -retry-join=h", "seed"), ("node --bind h", "node-ip"), ("node --node n", "name"), ("node --Seeds h", "seed"),
        ("node --clustr c", "cluster"), ("members --nod n", "node"), ("members --rpc-addr h", "node"), ("members --format json", "json"),
        ("explain n --verbos", "verbose"), ("config show --host h", "node"),
    ]) func suggestedOptionHasTheMeaningOfTheWord(words: String, option: String) {
        #expect(self.sentence(words).contains("Did you mean '--\(option)'?"), "\(self.sentence(words))")
    }

    @Test(arguments: ["node --rack", "node --role", "node -d", "members --join", "version --host"])
    func unrelatedOptionGetsNoSuggestion(words: String) {
        let parts = words.split(separator: " ")
        #expect(self.sentence(words) == "Unknown option '\(parts[1])'; see gofer help \(parts[0])")
    }

    @Test(arguments: [
        ("--node list members", "after the command: gofer members --node list;"),
        ("--json members", "after the command: gofer members --json;"),
        ("--json config show", "gofer config show --json;"), ("config --json show", "gofer config show --json;"),
        ("get g k", "the owner comes first"), ("leave n", "--node NAME; see gofer help leave"), ("node a b", "--name NAME"),
        ("config set", "see gofer help config set"), ("services deregister web", "did you mean services remove?"),
    ]) func adviceSaysWhatToType(words: String, advice: String) {
        #expect(self.sentence(words).contains(advice), "\(self.sentence(words))")
    }

    @Test(arguments: [("float", "float64"), ("double", "float64"), ("integer", "int"), ("boolean", "bool")])
    func typeAliasIsSentAsTheCanonicalType(alias: String, name: String) throws {
        #expect(try ValueInput.value("1", typeName: alias, isHex: false).type.description == name)
    }

    @Test func durationsAndCountsReadNaturally() {
        #expect([1_000, 1_500, 3_600_000].map(InfoText.duration) == ["1s", "1s 500ms", "1h"])
        #expect([0, 1, 2].map { InfoText.count($0, "key") } == ["0 keys", "1 key", "2 keys"])
    }
}
