// SPDX-License-Identifier: Apache-2.0
// The library's helpers that other modules share.

import GoferBroke
import Testing

struct HelperTests {
    @Test func anUnknownExitStatusIsAFailure() throws {
        let child = try ChildProcess(["/bin/sh", "-c", "exit 0"], environment: [:], output: .null, errors: .null)
        #expect(child.reap(waits: true) == .exited(0))
        // The status is gone now, as if the application had taken it.
        #expect(child.reap().failure?.hasPrefix("ended with an unknown status") == true)
    }

    @Test func eachJSONOutputKeepsItsEscapes() {
        let text = "é\"\\\n\t\u{1f}"
        #expect(JSONEscapes.short.quoted(text) == #""é\"\\\n\t\u001f""#)
        #expect(JSONEscapes.shortLineFeed.quoted(text) == #""é\"\\\n\u0009\u001f""#)
        #expect(JSONEscapes.numeric.quoted(text) == #""é\"\\\u000a\u0009\u001f""#)
    }
}
