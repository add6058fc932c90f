// SPDX-License-Identifier: Apache-2.0
// The seeds `file=PATH` and `exec=COMMAND` in flags, variables and files.

import GoferBrokeConfiguration
import Testing

@Suite(.cpuBound) struct SeedSourceTests {
    private let command = #"list --filter 'a=1, b=2' "x \"y\"""#

    @Test func aPathEndsAtACommaAndACommandAtTheEnd() throws {
        let node = try NodeConfiguration().setting(key: "Seeds", to: "a, file=/my seeds,b:1 exec=\(command)")
        #expect(node.seeds.map(\.description) == ["a:8081", "b:1"])
        #expect(node.seedSources == [.file("/my seeds"), .exec(command)])
        #expect(node.seedSources.last?.words == ["list", "--filter", "a=1, b=2", #"x "y""#])
    }

    @Test func sourcesSurviveRenderingAndRepeatedFlags() throws {
        var node = NodeConfiguration()
        node.seeds = [Endpoint(host: "::1", port: 2)]
        node.seedSources = [.exec(command), .file("/a,b")]
        try node.validate()
        #expect(try NodeConfiguration(parsing: node.rendered()) == node)
        let flags = ["Seeds": SeedSource.joined(["exec=\(command)", "[::1]:2", #""file=/a,b""#])]
        #expect(try ConfigurationLayers<NodeConfiguration>(flags: flags).resolved().configuration == node)
    }

    @Test func aSourceReplacesTheDefaultSeed() throws {
        #expect(try NodeConfiguration().setting(key: "Seeds", to: "file=x").seeds(in: ClusterConfiguration()).isEmpty)
    }

    @Test(arguments: ["file=", "exec= ", "exec=a 'b", "exec=''", #""file=a"#, String(repeating: "file=a,", count: 9)])
    func malformedSourcesAreRefused(text: String) {
        #expect(throws: ConfigurationError.self) { try NodeConfiguration().setting(key: "Seeds", to: text) }
    }

    @Test func theClusterDocumentTakesNoSources() {
        let error = #expect(throws: ConfigurationError.self) { try ClusterConfiguration().setting(key: "SeedServers", to: "exec=true") }
        #expect(error?.hint?.contains("--seed") == true)
    }
}
