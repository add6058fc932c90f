// SPDX-License-Identifier: Apache-2.0
// Mistakes in the keys Services and Checks.

import GoferBrokeConfiguration
import Testing

@Suite(.cpuBound) struct ServiceTextTests {
    private struct OneFile: ConfigurationFileSystem {
        let text: String

        func contents(of path: String, limit: Int) -> [UInt8] { Array(self.text.utf8) }
    }

    private func read(_ text: String) throws -> NodeConfiguration.Services {
        try ConfigurationLayers<NodeConfiguration>(file: "f", fileSystem: OneFile(text: text)).resolved().configuration.services
    }

    @Test(arguments: [
        ("Services { web = '10.9.3.010:80' }", "leading zeros"),
        ("Services { web = '10.9.3.7/16:80' }", "host name before the port"),
        ("Services { web { Port = 80, Address = 10.9.7 } }", "four numbers"),
        ("Services { web { Port = 80\nAddress = '' } }", "f:2:1: expected an IP address"),
        ("Services { web { Port = 80000 } }", "80000"),
        ("Services { web { Port = 80, Metadata { app.version = 2 } } }", "app.version"),
        ("Services { web-10.9.3.7 { Service = web, Port = 80 } }", "web-10.9.3.7"),
        ("Services { web { Port = 80, Check = 'exec:SECRET' } }", "beside Services"),
        ("Services { web = '80 check=http://h/SECRET' }", "after the port"),
        ("Checks { web.a = 'exec:SECRET' }", "web.a"),
        ("Checks { web = 'http://h/SECRET, interval=5s' }", "comma"),
        ("Checks { web = 'http://h/?SECRET,interval=5s' }", "comma"),
        ("Checks { web = 'http://h/SECRET;' }", "semicolon"),
        ("Checks { web = 'http://10.9.7/SECRET' }", "four numbers"),
        ("Checks { web = 'htp://h/SECRET' }", "check of \"web\""),
        ("Checks { web = 'PASSWORD=SECRET exec:true' }", "PASSWORD"),
        ("Checks { web = 'ttl:5s exec:SECRET' }", "duration"),
        ("Checks { web { Check = 'http://h', Header = SECRET } }", "Header"),
        ("Checks { web = exec:login SECRET }", "quotes"),
        ("Checks { web = exec:true; SECRET }", "after the key"),
        ("Checks { web = http://h/SECRET#a }", "comment"),
        ("Checks = 'http://h/SECRET?next=http://h/'", "NAME=CHECK"),
        ("Checks = '[web=exec:SECRET]'", "a list"),
    ])
    func anErrorNamesItsCauseAndNoSecret(text: String, cause: String) throws {
        let message = try #require(throws: ConfigurationError.self) { try self.read(text) }.description
        #expect(message.contains(cause))
        #expect(!message.contains("SECRET"))
    }

    @Test(arguments: ["http://h/a,b", "http://h/?a=1,", "http://h/?a=1;timeout=5", "tcp://127.1:80", "tcp://web.1:80"])
    func anIDWithAColonGetsAnUnusualCheck(check: String) throws {
        #expect(try self.read("Checks { 'web:80' = '\(check)' }").checks.map(\.service) == ["web:80"])
    }

    @Test func theLimitsAllowTheDocumentedFileForEachInstance() throws {
        let text = """
            Services { web-2 { Service = web, Address = 10.0.3.7, Port = 8000, Tags = [canary], Metadata { version = "2.1" }, Weight = 3 } }
            Checks { web-2 { Check = "http://10.0.3.7:8000/health", Interval = 5s, Grace = 1m } }
            """
        var share = ConfigurationLimits()
        share.nodeCount /= 5_000
        share.totalSize /= 5_000
        #expect(throws: Never.self) {
            try ConfigurationDocument.parse(text.utf8, file: "test.conf", environment: [:], fileSystem: TestFiles([:]), limits: share)
        }
    }

    @Test func aServiceMayHaveManyChecks() throws {
        let checks = (1...40).map { "'tcp://h:\($0)'" }.joined(separator: ", ")
        #expect(try self.read("Services.web.Port = 80\nChecks.web = [\(checks)]").checks.count == 40)
    }
}
