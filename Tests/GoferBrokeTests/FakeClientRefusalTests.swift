// SPDX-License-Identifier: Apache-2.0
// The stand-in refuses what a node refuses, by the list that the clients of all languages share.

import Foundation
import GoferBroke
import Testing

@Suite struct FakeClientRefusalTests {
    private struct List: Decodable {
        let cases: [Case]
    }

    private struct Case: Decodable {
        enum Call: String, Decodable {
            case announce
            case followService = "follow_service"
            case setShared = "set_shared"
            case deleteShared = "delete_shared"
        }

        let name: String
        let call: Call
        let error: String?
        let service: String?
        let port: UInt16?
        let id: String?
        let address: String?
        let tags: [String]?
        let tagCount: Int?
        let metadata: [String: String]?
        let metadataCount: Int?
        let group: String?
        let key: String?
        let value: String?

        var definition: ServiceDefinition {
            var definition = ServiceDefinition(expand(self.service ?? ""), port: self.port ?? 0)
            definition.id = self.id.map(expand)
            definition.address = self.address.map(expand)
            definition.tags = (self.tags ?? []).map(expand)
            for number in 0..<(self.tagCount ?? 0) { definition.tags.append("\(number)") }
            for (key, value) in self.metadata ?? [:] { definition.metadata[expand(key)] = expand(value) }
            for number in 0..<(self.metadataCount ?? 0) { definition.metadata["\(number)"] = "" }
            return definition
        }

        func perform(on client: FakeClient) async throws {
            let key = SharedKey<String>(expand(self.group ?? ""), expand(self.key ?? ""))
            switch self.call {
            case .announce: _ = try await client.announce(self.definition, health: nil)
            case .followService: _ = try await client.follow(service: self.definition.service, allowStale: false)
            case .setShared: try client.setShared(key, to: expand(self.value ?? ""))
            case .deleteShared: try client.deleteShared(key)
            }
        }
    }

    @Test func theStandInAgreesWithTheList() async throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../conformance/refusals.json")
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        let cases = try decoder.decode(List.self, from: Data(contentsOf: file)).cases
        #expect(!cases.isEmpty)
        for row in cases {
            var code: String?
            do {
                try await row.perform(on: FakeClient())
            } catch let error as GoferBrokeError {
                code = error.code.description.replacingOccurrences(of: "-", with: "_")
            }
            #expect(code == row.error, "\(row.name)")
        }
    }
}

/// X{N} stands for N times X.
private func expand(_ text: String) -> String {
    guard text.hasSuffix("}"), let brace = text.lastIndex(of: "{"), let count = Int(text[brace...].dropFirst().dropLast()) else {
        return text
    }
    return String(repeating: String(text[..<brace]), count: count)
}
