// SPDX-License-Identifier: Apache-2.0
// The position in the error for invalid JSON.

import GoferBroke
import Testing

@Suite struct JSONSyntaxTests {
    @Test(arguments: [
        ("", 1, 1), ("{\"a\": 1\n \"b\": 2}", 2, 2), ("{'a': 1}", 1, 2), (#"{"é\n\u00e9": True}"#, 1, 15),
        (#"{"a": [-1.5e+3, null, {}"#, 1, 25), ("{} x", 1, 4), (String(repeating: "[", count: 9_000), 1, 66),
    ])
    func theErrorHasAPosition(text: String, line: Int, column: Int) {
        let failure = #expect(throws: ClientFailure.self) { try ClientJSON.decode([String: Int].self, from: Array(text.utf8)) }
        #expect(failure?.message == "the message is not valid JSON at line \(line), column \(column)")
    }
}
