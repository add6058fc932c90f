// SPDX-License-Identifier: Apache-2.0
// Integers in requests are exact or refused.

import GoferBroke
import Testing

@Suite("Numbers in requests")
struct ClientNumberTests {
    private static let integerTypes = ["int", "int8", "int16", "int32", "int64", "uint8", "uint16", "uint32", "uint64"]

    private func request(_ fields: String) throws -> Requests.SetValue {
        let request = try Requests.decode(Array(#"{"verb":"set","group":"g","key":"1.5\"2e3",\#(fields)}"#.utf8))
        return try #require(request as? Requests.SetValue)
    }

    private func stored(_ number: String, as type: String, field: String = "value") throws -> [UInt8]? {
        let request = try self.request(#""type":"\#(type)","\#(field)":\#(number)"#)
        return try request.value.bytes(of: try request.valueType())
    }

    @Test(arguments: [
        ("5", #""type":"int""#), ("1.5", #""type":"float64""#), ("true", #""type":"bool""#), (#"{"base64":"/w=="}"#, #""type":"bytes""#),
        (#"{"host":"a"}"#, #""type":"string""#), ("[1]", #""type":"string""#), (#""5","type":"int""#, "without quotes"),
    ])
    func aValueThatDoesNotFitItsTypeGetsAdvice(value: String, advice: String) {
        let failure = #expect(throws: ClientFailure.self) { try self.request(#""value":\#(value)"#).valueBytes() }
        #expect(failure?.message.contains(advice) == true, "\(String(describing: failure))")
    }

    @Test(arguments: [
        "-9223372036854775809", "4503599627370497.5", "18446744073709551616", "1.00000000000000000001", "0.99999999999999999999",
        "1e-30", "15e-1", "1e20", "1e300", "-1e19", "123456789012345678901234567890123456789012", "9007199254740992.5",
    ]) func numberThatIsNoIntegerOfTheTypeIsRefused(number: String) {
        for type in Self.integerTypes {
            let failure = #expect(throws: ClientFailure.self) { try self.stored(number, as: type) }
            #expect(failure?.code == .wrongType, "\(type)")
            #expect(failure?.message.contains("the range of \(type)") == true)
        }
    }

    @Test(arguments: ["1e-400", "1e400", "1e-99999999999999999999", "1e99999999999999999999"])
    func numberBeyondDoubleIsRefused(number: String) {
        #expect(throws: ClientFailure.self) { try self.stored(number, as: "int64") }
    }

    @Test func wholeNumberIsExactInEveryNotation() throws {
        let samples: [(String, Int64)] = [
            ("9007199254740993.0", 9_007_199_254_740_993), ("9.007199254740993e15", 9_007_199_254_740_993), ("1E+3", 1_000),
            ("1500e-2", 15), ("-0.0", 0), ("-0", 0), ("0e5", 0), ("0.05e2", 5), ("-9223372036854775808", .min),
            ("9.223372036854775807e18", .max),
        ]
        for (text, value) in samples {
            #expect(try self.stored(text, as: "int64") == value.deltaBytes(), "\(text)")
        }
        #expect(try self.stored("1.8446744073709551615e19", as: "uint64") == UInt64.max.deltaBytes())
    }

    @Test func escapedFieldNameIsCheckedToo() {
        #expect(throws: ClientFailure.self) { try self.stored("4503599627370497.5", as: "int64", field: #"v\u0061lue"#) }
    }

    @Test func floatKeepsFractionsAndRefusesARoundedInteger() throws {
        #expect(try self.stored("0.1", as: "float64") == (0.1).deltaBytes())
        #expect(try self.stored("-0.0", as: "float64") == (-0.0).deltaBytes())
        #expect(try self.stored("100000000000000000000", as: "float64") == (1e20).deltaBytes())
        for number in ["18446744073709551617", "-9223372036854775809"] {
            #expect(throws: ClientFailure.self) { try self.stored(number, as: "float64") }
        }
    }

    @Test func durationsAreExact() throws {
        let request = try self.request(#""value":"2.5","ttl_ms":1.5e3"#)
        #expect(request.ttlMilliseconds == 1_500)
        #expect(request.value == .text("2.5"))
        #expect(throws: ClientFailure.self) { try self.request(#""value":"v","ttl_ms":1000.00000000000000001"#) }
        let join = #"{"verb":"join","addresses":[],"timeout_ms":0.99999999999999999999}"#
        #expect(throws: ClientFailure.self) { try Requests.decode(Array(join.utf8)) }
    }
}
