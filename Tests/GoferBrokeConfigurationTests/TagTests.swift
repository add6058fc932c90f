// SPDX-License-Identifier: Apache-2.0
// The key Tags in files, variables and flags.

import Testing

@testable import GoferBrokeConfiguration

@Suite struct TagTests {
    private struct OneFile: ConfigurationFileSystem {
        let text: String

        func contents(of path: String, limit: Int) throws(ConfigurationFileError) -> [UInt8] { Array(self.text.utf8) }
    }

    private func tags(file: String = "", variable: String? = nil, flags: [String] = []) throws -> [String: String] {
        try ConfigurationLayers<NodeConfiguration>(
            flags: flags.isEmpty ? [:] : ["Tags": TagList.joined(flags)],
            environment: variable.map { ["GOFERBROKE_TAGS": $0] } ?? [:],
            file: "node.conf",
            fileSystem: OneFile(text: file)
        ).resolved().configuration.tags
    }

    @Test(arguments: [
        #"Tags { Role = api, app.ports = "80,443" }"#, #"tags = [ "Role=api", "app.ports = 80,443" ]"#,
        #"Tags = 'Role=api, "app.ports=80,443"'"#, #"{ "Tags": { "Role": "api", "app.ports": "80,443" } }"#,
    ])
    func everyFormOfAFileGivesTheSameTags(text: String) throws {
        #expect(try self.tags(file: text) == ["Role": "api", "app.ports": "80,443"])
    }

    @Test func aStrongerLayerReplacesAllTags() throws {
        #expect(try self.tags(file: "Tags.a = 1", variable: "") == ["a": "1"])
        #expect(try self.tags(file: "Tags.a = 1", variable: "b=2, c=") == ["b": "2", "c": ""])
        #expect(try self.tags(file: "Tags.a = 1", variable: "b=2", flags: [#"d=x,y="z"\"#]) == ["d": #"x,y="z"\"#])
    }

    @Test func unusualTagsSurviveRendering() throws {
        var node = NodeConfiguration()
        node.tags = ["a b": #"x,y="z"\"#, "é": "", "it's": "$HOME"]
        try node.validate()
        #expect(try NodeConfiguration(parsing: node.rendered()) == node)
        node.tags = ["a=b": "c"]
        #expect(throws: ConfigurationError.self) { try node.validate() }
    }

    @Test func badTagsAreRefusedWithTheirCause() {
        let cases: [(String, String)] = [
            ("role", "KEY=VALUE"), ("=api", "an empty key"), ("a=1,a=2", "twice"), ("a=1 b=2", "separate tags with commas"),
            (#""a=1"#, "double quotes"), ("a=x\ty", "control characters"), ("a=" + String(repeating: "x", count: 256), "256 bytes"),
            (String(repeating: "k", count: 65) + "=1", "65 bytes"), ((0...32).map { "k\($0)=1" }.joined(separator: ","), "at most 32"),
        ]
        for (text, cause) in cases {
            let error = #expect(throws: ConfigurationError.self) { try self.tags(variable: text) }
            #expect(error?.description.contains(cause) == true, "\(text): \(String(describing: error))")
        }
        let error = #expect(throws: ConfigurationError.self) { try self.tags(file: "Tags {\n a = [1]\n}") }
        #expect(error?.description.hasPrefix("node.conf:2:") == true)
    }
}
