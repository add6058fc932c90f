// SPDX-License-Identifier: Apache-2.0
// The Go program's command lines, and arguments as people type them.

import ArgumentParser
import GoferBroke
import GoferBrokeConfiguration
import Testing

@testable import gofer

@Suite("Arguments of gofer node")
struct NodeArgumentsTests {
    private func settings(_ line: String) throws -> NodeSettings {
        let command = try Gofer.parseAsRoot(NodeArguments.normalized(line.split(separator: " ").map(String.init)))
        return try NodeSettings.load(try #require(command as? gofer.NodeCommand).flags, environment: [:])
    }

    @Test(arguments: [
        "node -name=web -ID=2 -clusterIP=10.0.0.1 -clusterPort=9 -clusterNetwork=PRIVATE -nodeIP=10.0.0.2 -nodePort=8082 -clientPort=7",
        "-name web --ID 2 --clusterIP 10.0.0.1 -clusterPort 9 -clusterNetwork private -nodeIP 10.0.0.2 --nodePort=8082 -clientPort 7",
        "-mode=node -name=web -ID=2 -routes=10.0.0.1:9 -clusterNetwork=PRIVATE -nodeAddr=10.0.0.2:8082 -clientPort=7 -clusterIP=",
        "--Name=web --id=2 --seed tcp://10.0.0.1:9 --cluster_network PRIVATE --node_ip=\"10.0.0.2\" --NODE-PORT 8_082 --client-port 7",
    ]) func everySpellingGivesTheSameSettings(line: String) throws {
        var expected = NodeConfiguration(name: "web", id: "2", host: "10.0.0.2", port: 8_082)
        expected.seeds = [Endpoint(host: "10.0.0.1", port: 9)]
        expected.clientPort = 7
        let settings = try self.settings(line)
        #expect(settings.node.configuration == expected)
        #expect(settings.cluster.configuration.networkType == .private)
    }

    @Test(arguments: [
        ("-mode=seed", "IsSeed", "true"), ("-routes a:1 -routes=b,c:3", "Seeds", "a:1,b:8081,c:3"),
        ("-clusterIP=::1", "Seeds", "[::1]:8081"),
        ("-clusterPort=9 -nodeAddr=127.0.0.2:1", "Seeds", "127.0.0.2:9"), ("-nodeAddr=[::1]:0", "Port", "0"), ("-ID -1", "Id", "-1"),
        ("-ID= -name=a", "Id", ""), ("-name=-a=b", "Name", "-a=b"),
        ("node --advertise a:1 --advertise [::1]:2", "AdvertiseAddresses", "a:1,[::1]:2"),
    ]) func aFlagSetsItsKey(line: String, key: String, value: String) throws {
        #expect(try self.settings(line).node.configuration.value(forKey: key) == value)
    }

    @Test func bothFilesAreRead() throws {
        let folder = try TemporaryFolder()
        let (node, cluster) = (try folder.file("n.conf", "Name = web"), try folder.file("c.conf", "Name = shop"))
        let settings = try self.settings("-nodeConfig=\(node) -clusterConfig \(cluster)")
        #expect(settings.node.configuration.name == "web" && settings.cluster.configuration.name == "shop")
    }

    @Test(arguments: [
        ("-mode=boss", "seed or node"), ("-nodeAddr=:8081", "HOST:PORT"), ("-nodeAddr=a:1 -nodePort=2", "cannot be combined"),
        ("-clusterPort=0", "--cluster-port"), ("-clusterIP=a:1", "--cluster-ip"), ("-nodePort=", "empty"), ("-routes=", "empty"),
        ("--advertise a", "HOST:PORT"), ("-name=a\u{200B}", "U+200B"), ("--data-directory “d”", "curly quote"),
        ("-nodePort=8,081", "comma"),
    ]) func aWrongFlagNamesTheCause(line: String, cause: String) {
        let failure = #expect(throws: CommandFailure.self) { try self.settings(line) }
        #expect(failure?.status == .usage)
        #expect(failure?.description.contains(cause) == true, "\(failure?.description ?? "")")
    }

    @Test(arguments: [[], ["--help"], ["-h"], ["--version"], ["--json", "members"], ["set", "g", "k", "-name=x"], ["node", "--", "-ID"]])
    func otherCommandLinesAreUnchanged(arguments: [String]) {
        #expect(NodeArguments.normalized(arguments) == arguments)
    }

    @Test func plainArgumentsAreReadAsTheParserReadsThem() throws {
        let single = NodeArguments.options.flatMap { [["--\($0)", "a b"], ["--\($0)=a=b"], ["--\($0)", "1", "--\($0)", "2"]] }
        let switches = NodeArguments.switches.filter { $0 != "help" }.map { ["--\($0)"] }
        let everything = NodeArguments.options.flatMap { ["--\($0)", "value of \($0)"] } + switches.joined()
        for options in single + switches + [[], everything] {
            let plain = try #require(NodeCommand(plainArguments: ["node"] + options))
            // The description has every property, so it also shows one that was left unset.
            #expect(String(reflecting: plain) == String(reflecting: try NodeCommand.parse(options)))
        }
    }

    @Test(arguments: ["members", "node --help", "node --name", "node --name --json", "node --nme a", "node a", "node --json=1", "node -h"])
    func otherArgumentsAreLeftToTheParser(line: String) {
        #expect(NodeCommand(plainArguments: line.split(separator: " ").map(String.init)) == nil)
    }

    @Test func everyOptionInTheHelpCanBeSpelledInGoSyntax() {
        let lines = Gofer.helpMessage(for: NodeCommand.self).split(separator: "\n").filter { $0.hasPrefix("  --") }
        let names = Set(lines.map { String($0.dropFirst(4).prefix { $0 != " " }) })
        #expect(names.subtracting(["version"]).union(["help"]) == Set(NodeArguments.options + NodeArguments.switches))
    }
}

@Suite("Numbers, booleans and durations as arguments")
struct TypedArgumentTests {
    @Test func ordinaryFormsAreRead() throws {
        let cases: [(text: String, type: String, value: ClientValue)] = [
            ("1_000", "int", .unsigned(1_000)), (" -7\r", "int8", .signed(-7)), ("Yes", "bool", .bool(true)), ("0", "bool", .bool(false)),
            ("1_000.5", "float64", .number(1_000.5)), ("-inf", "float64", .text("-Infinity")),
            (" “1_000”\u{200B};\r", "string", .text(" “1_000”\u{200B};\r")),
        ]
        for (text, type, value) in cases {
            #expect(try ValueInput.value(text, typeName: type, isHex: false).value == value)
        }
        #expect(try ["1m30s", "90 sec", "1.5MIN"].map { try ValueInput.milliseconds($0, "--ttl") } == [90_000, 90_000, 90_000])
        #expect(try ["90", "1m30s"].map(ValueInput.seconds) == [90, 90])
        #expect(try ValueInput.count("100_000") == 100_000)
    }

    @Test func ambiguousFormsNameTheCause() {
        let comma = #expect(throws: CommandFailure.self) { try ValueInput.value("1,000", typeName: "int", isHex: false) }
        #expect(comma?.description.contains("comma") == true)
        let unit = #expect(throws: CommandFailure.self) { try ValueInput.milliseconds("30", "--ttl") }
        #expect(unit?.description.contains("add a unit") == true)
        #expect(throws: CommandFailure.self) { try ValueInput.value("9_007_199_254_740_993", typeName: "float64", isHex: false) }
        #expect(throws: ValidationError.self) { try ValueInput.seconds("1500ms") }
    }
}
