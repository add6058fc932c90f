// SPDX-License-Identifier: Apache-2.0
// The key Tags in files, variables and flags.

import Testing

@testable import GoferBrokeConfiguration

@Suite(.cpuBound) struct TagTests {
    private struct OneFile: ConfigurationFileSystem {
        let text: String

        func contents(of path: String, limit: Int) throws(ConfigurationFileError) -> [UInt8] { Array(self.text.utf8) }
    }

    private func tags(file: String = "", variable: String? = nil, flags: [String] = []) throws -> [String: String] {
        try ConfigurationLayers<NodeConfiguration>(
            flags: flags.isEmpty ? [:] : ["Tags": TagText.list(of: try TagText.tags(in: flags))],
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

    @Test(arguments: [
        "zone=eu 1", "zone = eu 1", "\u{A0}zone\u{202F}=\teu 1\u{A0}", "zone=eu 1\r", #"zone="eu 1""#, #""zone=eu 1""#,
        #" "zone = eu 1" "#, #""zone" = "eu\u{20}1" "#,
    ])
    func aTagMeansTheSameWhereverItIsTyped(text: String) throws {
        #expect(try TagText.tags(in: [text]) == ["zone": "eu 1"])
        #expect(try self.tags(flags: [text]) == ["zone": "eu 1"])
        #expect(try self.tags(variable: "a=1," + text) == ["a": "1", "zone": "eu 1"])
        #expect(try self.tags(file: "Tags = " + text.quotedForDocument) == ["zone": "eu 1"])
    }

    @Test(arguments: [
        ("role=api\u{200B}", "U+200B"), ("\u{FEFF}role=api", "U+FEFF"), ("role='api'", "double quotes"), ("'role=api'", "double quotes"),
        ("role=\u{201C}api\u{201D}", "straight"), (#"role="api"#, "double quotes"), (#""role"x=1"#, "KEY=VALUE"), (" =1", "empty key"),
        ("a=x\u{2028}y", "control characters"), ("a\u{2029}b=1", "control characters"), (#""a=b"=c"#, "without ="),
    ])
    func aMistakeIsRefusedWhereverItIsTyped(text: String, cause: String) {
        let errors = [
            #expect(throws: ConfigurationError.self) { try self.tags(flags: [text]) },
            #expect(throws: ConfigurationError.self) { try self.tags(variable: text) },
        ]
        #expect(errors.allSatisfy { $0?.description.contains(cause) == true }, "\(errors)")
    }

    @Test func everyTagCanBeWrittenAndReadBack() throws {
        let pieces = ["", "a", " ", "\u{A0}", "\u{200B}", "\u{301}", "\"", "'", "\u{201C}", ",", "\\", #"\u{41}"#]
        let texts = pieces.flatMap { first in pieces.map { first + $0 } }
        for (key, value) in texts.map({ ("k", $0) }) + texts.map({ ("k", "=" + $0) }) + texts.dropFirst().map({ ($0, "v") }) {
            #expect(try TagText.tags(in: [TagText.argument(key: key, value: value)]) == [key: value])
            #expect(try self.tags(variable: TagText.list(of: [key: value])) == [key: value])
            #expect(try self.tags(file: "Tags = " + TagText.document(of: [key: value])) == [key: value])
        }
        #expect(TagText.argument(key: "role ", value: " api") == #""role "=" api""#)
        #expect(TagText.argument(key: "a b", value: #"{"c":"it's, d=e"}"#) == #"a b={"c":"it's, d=e"}"#)
    }

    @Test func aKeyAloneHasTheSameRules() throws {
        #expect(try [" role\u{A0}\r", #""role""#, #""role ""#].map(TagText.key) == ["role", "role", "role "])
        #expect(throws: ConfigurationError.self) { try TagText.key(in: "role\u{200B}") }
    }

    @Test(arguments: ["Tags = [ role=api ]", "Tags = role=api", "Seeds = [ file=/etc/seeds ]", "Handlers = [ user:a = b.sh ]"])
    func aValueWithAnEqualsSignNeedsQuotes(text: String) {
        let error = #expect(throws: ConfigurationError.self) { try self.tags(file: text) }
        #expect(error?.hint == #"put a value that contains = in quotes, such as "role=api""#)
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
