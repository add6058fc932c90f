// SPDX-License-Identifier: Apache-2.0

import Testing

@testable import GoferBroke

@Suite struct FinalStatusReaderTests {
    @Test(arguments: [
        ("HTTP/1.1 204 No Content\r\n\r\n", FinalStatusReader.Outcome.status(204)),
        ("HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.1 200 OK\r\n", .status(200)),
        ("HTTP/1.1 100 Continue\n\nHTTP/1.1 102\r\n\r\nHTTP/1.1 503 Busy\r\n", .status(503)),
        ("HTTP/1.1 101 Switching Protocols\r\n\r\n", .status(101)),
        ("HTTP/1.1 103 Early Hints\r\n\r\n", .incomplete),
        ("HTTP/1.1 103 Early Hints\r\n\r\nSSH-2.0-OpenSSH", .invalid("the answer is not HTTP/1.x")),
    ])
    func interimAnswersAreSkippedHoweverTheBytesArrive(answer: String, expected: FinalStatusReader.Outcome) {
        let bytes = Array(answer.utf8)
        for size in 1...bytes.count {
            var reader = FinalStatusReader()
            var outcome = FinalStatusReader.Outcome.incomplete
            for start in stride(from: 0, to: bytes.count, by: size) where outcome == .incomplete {
                outcome = reader.read(bytes[start...].prefix(size))
            }
            #expect(outcome == expected)
        }
    }

    @Test func endlessInterimAnswersAreRefused() {
        var reader = FinalStatusReader()
        let outcomes = (0..<3_000).map { _ in reader.read(Array("HTTP/1.1 102 Processing\r\n\r\n".utf8)[...]) }
        #expect(outcomes.last == .invalid("the interim answers exceed 65536 bytes"))
    }
}
