// SPDX-License-Identifier: Apache-2.0
// The revocation lists of Tests/revocation, which all clients must judge alike.

import Foundation
import GoferBroke
import GoferBrokeConfiguration
import Testing

@Suite(.hangLimit) struct ClientRevocationTests {
    private struct Case: Decodable {
        let name: String
        let ca: String
        let certificate: String
        let key: String
        let crl: String
        let result: String
    }

    private static let folder = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../revocation")
    private static let token = String(repeating: "0123456789abcdef", count: 2)

    private func source(_ name: String) -> SecurityOptions.Source { .file(Self.folder.appending(path: name).path()) }

    @Test func theClientAgreesWithTheManifest() async throws {
        let cases = try JSONDecoder().decode([Case].self, from: Data(contentsOf: Self.folder.appending(path: "manifest.json")))
        #expect(!cases.isEmpty)
        for row in cases {
            var cluster = TestCluster(name: "shop")
            let node = try await cluster.add("node") { configuration in
                configuration.node.clientPort = 0
                configuration.security = SecurityOptions(
                    ca: self.source(row.ca),
                    certificate: self.source(row.certificate),
                    key: self.source(row.key),
                    clientTokens: .text("\(Self.token) read-only\n")
                )
            }
            let security = SecurityOptions(ca: self.source(row.ca), crl: self.source(row.crl), clientTokens: .text(Self.token))
            let address = "127.0.0.1:\(node.clientPort ?? 0)"
            let client = try GossipClient(configuration: .init(node: address, security: security, timeout: patience), logger: quietLogger())
            do throws(GoferBrokeError) {
                _ = try await client.members()
                #expect(row.result == "accepted", "\(row.name)")
            } catch {
                let reason = error.reason.replacing(row.crl, with: "")
                #expect(row.result == (reason.contains("revoked") ? "revoked" : "bad_list"), "\(row.name): \(error)")
                #expect(error.code != .noNode, "\(row.name): \(error)")
            }
            await client.close()
            await cluster.shutdown()
        }
    }
}
