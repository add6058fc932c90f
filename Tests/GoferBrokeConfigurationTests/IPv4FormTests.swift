// SPDX-License-Identifier: Apache-2.0
// The rule for IPv4 addresses, and the keys that apply it.

import GoferBrokeConfiguration
import Testing

@Suite(.cpuBound) struct IPv4FormTests {
    @Test func hostsAreReadAsTheVectorsSay() throws {
        let tests = #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        let bytes = try LocalConfigurationFileSystem().contents(of: "/\(tests)/Vectors/ipv4.txt", limit: 1 << 20)
        let forms: [String: IPv4Form] = ["other": .other, "ambiguous": .ambiguous, "irregular": .irregular]
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") where !line.hasPrefix("#") {
            let words: [String] = line.split(separator: " ").map { String($0) }
            let expected: IPv4Form = forms[words[1]] ?? .clear(standard: words[1])
            #expect(IPv4Form.of(words[0]) == expected, "\(line)")
        }
    }

    @Test(arguments: [
        ("Host", "@"), ("Seeds", "@"), ("AdvertiseAddresses", "@:1"), ("HTTPHost", "@"), ("DNSHost", "@"), ("DNSAddresses", "@:53"),
        ("ConsulAPIHost", "@"), ("ConsulCheckNetworks", "@/32"), ("Services", "web=@:80"), ("Checks", "web=tcp://@:80"),
    ])
    func aKeyRefusesOnlyAmbiguousPadding(key: String, pattern: String) throws {
        func apply(_ host: String) throws {
            let text = pattern.split(separator: "@", omittingEmptySubsequences: false).joined(separator: host)
            _ = try NodeConfiguration().setting(key: key, to: text, isRunning: false)
        }
        try apply("127.0.001.005")
        let message = try #require(throws: ConfigurationError.self) { try apply("127.0.0.010") }.description
        #expect(message.contains("octal"))
    }
}
