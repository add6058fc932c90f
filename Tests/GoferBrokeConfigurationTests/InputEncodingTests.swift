// SPDX-License-Identifier: Apache-2.0
// Input that must be UTF-8.

import GoferBrokeConfiguration
import Testing

@Suite(.cpuBound) struct InputEncodingTests {
    @Test(arguments: ["", "\u{FEFF}", "\u{FEFF}\u{FEFF}"])
    func onlyLeadingByteOrderMarksAreSkipped(marks: String) throws {
        for text in ["", "{}", "\"é\u{FEFF}\""] {
            #expect(try InputEncoding.utf8(Array((marks + text).utf8), named: "it") == Array(text.utf8))
        }
    }

    @Test func otherEncodingsAreRefusedWithTheirConversion() {
        let cases: [([UInt8], String)] = [
            ([0xFF, 0xFE, 0x7B, 0], "it is UTF-16;"), ([0xFE, 0xFF, 0, 0x7B], "it is UTF-16;"), ([0x7B, 0, 0x7D, 0], "-f UTF-16LE"),
            ([0, 0x7B, 0, 0x7D], "-f UTF-16BE"), ([0xFF, 0xFE, 0, 0], "it is UTF-32;"), ([0x7B, 0, 0, 0], "-f UTF-32LE"),
            ([0, 0, 0, 0x7B], "-f UTF-32BE"), ([0x5A, 0xFC, 0x72], "not UTF-8 near byte 2"), ([0xFF], "not UTF-8 near byte 1"),
        ]
        for (bytes, cause) in cases {
            let failure = #expect(throws: InputEncoding.Failure.self) { try InputEncoding.utf8(bytes, named: "it") }
            #expect(failure?.description.contains(cause) == true, "\(bytes): \(String(describing: failure))")
        }
    }
}
