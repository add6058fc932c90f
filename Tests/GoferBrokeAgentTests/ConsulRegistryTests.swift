// SPDX-License-Identifier: Apache-2.0
// The texts that the Consul API reads: durations, networks, settings and definitions of services.

import GoferBroke
import GoferBrokeConfiguration
import Testing

@testable import GoferBrokeAgent

struct ConsulRegistryTests {
    @Test func durations() {
        for (text, milliseconds) in ["0": 0, "1m30s": 90_000, "1.5h": 5_400_000, ".1s": 100, "+2000us": 2] {
            #expect(GoDuration.parse(text) == Duration.milliseconds(milliseconds))
        }
        for text in ["", "5", "s", "-1s", "1d", "1e3s", "1.2.3s", "1s ", "9999999999h"] { #expect(GoDuration.parse(text) == nil) }
    }

    @Test func networks() throws {
        let cases = [
            ("172.16.0.0/12", "172.31.0.1", "172.32.0.1"), ("10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"), ("::/0", "fd00::1", "::ffff:a00:1"),
        ]
        for (text, inside, outside) in cases {
            let network = try #require(IPNetwork(text))
            #expect([inside, outside].compactMap { IPNetwork($0) }.map(network.contains) == [true, false])
        }
        for text in ["", "/", "10.0.0.0/33", "10.0.0.0/", "10.0.0.0/-1", "10/8", "host"] { #expect(IPNetwork(text) == nil) }
    }

    @Test func badSettings() throws {
        let open = try NodeConfiguration().setting(key: "ConsulAnonymousWrites", to: "true", isRunning: false)
        let cases = ["ConsulAPIHost": "0.0.0.0", "ConsulCheckNetworks": "::1,x", "ConsulKeyGroup": "gofer/a", "ConsulDatacenter": "a b"]
        for (key, value) in cases {
            #expect(throws: ConfigurationError.self) { try open.setting(key: key, to: value, isRunning: false).validate() }
        }
    }

    @Test func emptyFieldsAreAccepted() throws {
        let body = """
            {"name": "Web", "Kind": "", "Address": "[fd00::1]", "Meta": {"A": ""}, "EnableTagOverride": false, "Namespace": "default",
             "Proxy": {"Expose": {}}, "Connect": null, "Check": {}, "checks": [{"ttl": 5000000000, "Interval": "0s", "Header": {}}]}
            """
        let new = try ConsulRegistry.NewService(Array(body.utf8))
        #expect(new.registration.text == "web=[fd00::1]:0 id=Web meta.A= meta.consul.name=Web")
        #expect(new.checks.map(\.consulID) == ["service:Web"])
        #expect(new.checks.first?.check.target == .ttl(milliseconds: 5_000))
    }

    @Test func timesBeyondTheStoredFormat() throws {
        let body = """
            {"Name": "a", "Checks": [{"TTL": "8760h", "DeregisterCriticalServiceAfter": "8760h"},
                                     {"TCP": ":1", "Interval": "24h", "Timeout": "1ms"}]}
            """
        let checks = try ConsulRegistry.NewService(Array(body.utf8)).checks.map(\.check)
        #expect(checks[0].target == .ttl(milliseconds: .max))
        #expect(checks[0].longTimeToLiveMilliseconds == 31_536_000_000)
        #expect(checks[0].removalMilliseconds == nil)
        #expect(checks[1].intervalMilliseconds == 3_600_000)
        #expect(checks[1].timeoutMilliseconds == 50)
    }

    @Test(arguments: [
        (#""Connect": {"SidecarService": {}}"#, "Connect"), (#""Prot": 1"#, "Prot"), (#""Port": 1.5"#, "Port"), (#""Tags": [1]"#, "Tags"),
        (#""Check": {"HTTP": "exec:true", "Interval": "1s"}"#, "HTTP"), (#""Check": {"TTL": 1e300}"#, "TTL"), (#""name": "b""#, "twice"),
        (#""Check": {"TTL": "1s", "CheckID": "serfHealth"}"#, "reserved"),
    ])
    func aRefusalNamesItsCause(field: String, word: String) {
        let failure = #expect(throws: ClientFailure.self) { try ConsulRegistry.NewService(Array("{\"Name\": \"a\", \(field)}".utf8)) }
        #expect(failure?.description.contains(word) == true)
    }
}
