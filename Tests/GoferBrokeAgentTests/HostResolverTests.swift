// SPDX-License-Identifier: Apache-2.0
// Host name lookups that hang.

import Dispatch
import GoferBroke
import Testing

@testable import GoferBrokeAgent

@Suite struct HostResolverTests {
    @Test func aHungNameTakesOnePlaceHoweverOftenItIsAsked() async {
        let (release, started) = (DispatchSemaphore(value: 0), NodeSignal())
        let calls = Mutex<[String]>([])
        let resolver = HostResolver(lookupCountMax: 2, timeoutSeconds: 600) { host in
            calls.withLock { $0.append(host) }
            guard host == "hung.example" else { return "192.0.2.1" }
            started.raise()
            release.wait()
            return nil
        }
        for attempt in 0..<5 {
            let asker = Task { await resolver.address(of: "hung.example") }
            if attempt == 0 { _ = await started.wait() }
            asker.cancel()
            #expect(await asker.value == nil)
        }
        #expect(await resolver.address(of: "good.example") == "192.0.2.1")
        #expect(calls.withLock { $0 } == ["hung.example", "good.example"])
        release.signal()
    }
}
