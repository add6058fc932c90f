// SPDX-License-Identifier: Apache-2.0
// The provider for swift-configuration.

import Configuration
import ConfigurationTesting
import GoferBroke
import Testing

@Suite(.hangLimit) struct SharedValuesProviderTests {
    @Test func itPassesTheConformanceTestOverANodeAndOverAClient() async throws {
        try await ClientFixture.run { fixture, client in
            // Half of the values are text, as an operator types them, and half have their own types.
            let node = try await fixture.start(flags: [
                "other.string": "Other Hello", "other.int": "24", "other.double": "2.72", "other.bool": "no", "other.bytes": "magic2",
                "other.stringy.array": "Hello, Swift", "other.inty.array": "16,32", "other.doubly.array": "[0.9, 1.8]",
                "other.booly.array": "off,on,true", "other.byteChunky.array": "magic,magic2,magic",
            ])
            func set(_ key: String, _ value: some DeltaValue) async throws { try await node.shared.set(SharedKey("flags", key), to: value) }
            try await set("string", "Hello")
            try await set("int", 42)
            try await set("double", 3.14)
            try await set("bool", true)
            try await set("bytes", Array("magic".utf8))
            try await set("stringy.array", ["Hello", "World"])
            try await set("inty.array", [42, 24])
            try await set("doubly.array", [3.14, 2.72])
            try await set("booly.array", [true, false])
            try await set("byteChunky.array", [Array("magic".utf8), Array("magic2".utf8)])
            for group in [try await node.follow(group: "flags"), try await client.follow(group: "flags")] {
                try await ProviderCompatTest(provider: SharedValuesProvider(group)).runTest()
            }
        }
    }

    @Test func aReaderFollowsChangesAndFallsBackOnABadValue() async throws {
        try await ClientFixture.run { fixture, client in
            let node = try await fixture.start(flags: ["http.timeout": "1"])
            let reader = ConfigReader(provider: SharedValuesProvider(try await client.follow(group: "flags")))
            let seen = try await reader.watchInt(forKey: "http.timeout", default: 60) { updates in
                var seen: [Int] = []
                for await value in updates.prefix(3) {
                    seen.append(value)
                    try await node.shared.set(SharedKey("flags", "http.timeout"), to: value == 1 ? "2" : "soon")
                }
                return seen
            }
            #expect(seen == [1, 2, 60])
        }
    }

    @Test func aDecoderAppliesOnlyToText() async throws {
        try await ClientFixture.run { fixture, _ in
            let node = try await fixture.start(flags: ["text": "AQI=", "list": "AQ==, Ag==", "bad": "?"])
            try await node.shared.set(SharedKey("flags", "raw"), to: Array("AQI=".utf8))
            let reader = ConfigReader(provider: SharedValuesProvider(try await node.follow(group: "flags"), bytesDecoder: .base64))
            #expect(reader.bytes(forKey: "text") == [1, 2])
            #expect(reader.byteChunkArray(forKey: "list") == [[1], [2]])
            #expect(reader.bytes(forKey: "raw") == Array("AQI=".utf8))
            #expect(reader.bytes(forKey: "bad") == nil)
        }
    }
}
