// SPDX-License-Identifier: Apache-2.0
// Reads the integers of a request exactly.
//
// JSONDecoder converts some numbers through Double, so it turns 4503599627370497.5 into an Int64. It does not expose a number's text.
// A request that has such a number is therefore decoded a second time with its numbers in quotes.

/// The numbers of a request. Its functions return nil where JSONDecoder's result is exact.
struct ExactNumbers {
    private let payload: [UInt8]
    /// Nil if all numbers are short integers.
    private lazy var quoted = NumberText.quotingNumbers(in: self.payload).map { json in
        Result { () throws(ClientFailure) in try ClientJSON.decode(JSONFields.self, from: json) }
    }

    init(payload: [UInt8]) {
        self.payload = payload
    }

    @discardableResult
    mutating func requireWhole(_ field: JSONField) throws -> UInt64? {
        guard let text = try self.text(of: field) else { return nil }
        guard let whole = NumberText.integer(text), let value = UInt64(exactly: whole) else {
            throw ClientFailure(.badRequest, "field \"\(field.stringValue)\" must be a whole number, not \(text.clientQuoted)")
        }
        return value
    }

    mutating func value(of field: JSONField, isFloat: Bool) throws -> ClientValue? {
        guard let text = try self.text(of: field) else { return nil }
        // No integer type accepts infinity, so the conversion reports the range of the requested type.
        guard isFloat else { return NumberText.integer(text).flatMap(ClientValue.init(exactly:)) ?? .number(.infinity) }
        guard let whole = Int128(text), ClientValue.double(whole) == nil else { return nil }
        throw ClientFailure(.wrongType, "the integer \(whole) has no exact float64; write it with a fraction to allow rounding")
    }

    private mutating func text(of field: JSONField) throws -> String? {
        // JSONDecoder also accepts UTF-16 and UTF-32, in which the numbers would not be found.
        guard !self.payload.contains(0) else { throw ClientFailure(.badRequest, "a request must be encoded as UTF-8") }
        return try self.quoted?.get().container.decode(String.self, forKey: field)
    }
}

extension ClientValue {
    fileprivate init?(exactly whole: Int128) {
        guard let value = Int64(exactly: whole).map(Self.signed) ?? UInt64(exactly: whole).map(Self.unsigned) else { return nil }
        self = value
    }

    var isNumber: Bool {
        switch self {
        case .signed, .unsigned, .number: return true
        case .text, .base64, .bool: return false
        }
    }
}

private enum NumberText {
    /// A Double holds every integer with this many digits.
    private static let safeDigitCount = 15
    /// More than any 64-bit integer has, and fewer than `Int128` holds.
    private static let digitCountMax = 30
    private static let quote = UInt8(ascii: "\"")

    /// Puts every number of valid JSON in quotes. Returns nil if all numbers are short integers, which need no second look.
    static func quotingNumbers(in json: [UInt8]) -> [UInt8]? {
        let numbers = self.numbers(in: json)
        let isSafe = numbers.allSatisfy { $0.count <= self.safeDigitCount && json[$0].allSatisfy(self.beginsNumber) }
        guard !isSafe else { return nil }
        var result: [UInt8] = []
        var start = 0
        for number in numbers {
            result += json[start..<number.lowerBound]
            result.append(self.quote)
            result += json[number]
            result.append(self.quote)
            start = number.upperBound
        }
        result += json[start...]
        return result
    }

    private static func numbers(in json: [UInt8]) -> [Range<Int>] {
        var numbers: [Range<Int>] = []
        var isInString = false
        var index = 0
        while index < json.count {
            let start = index
            let byte = json[index]
            index += 1
            if byte == self.quote {
                isInString.toggle()
            } else if isInString {
                if byte == UInt8(ascii: "\\") { index += 1 }
            } else if self.beginsNumber(byte) {
                while index < json.count, self.beginsNumber(json[index]) || ".eE+".utf8.contains(json[index]) {
                    index += 1
                }
                numbers.append(start..<index)
            }
        }
        return numbers
    }

    private static func beginsNumber(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: "-") || (byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9"))
    }

    /// The exact value of a JSON number. Returns nil if it has a fractional part or is far beyond 64 bits.
    static func integer(_ text: String) -> Int128? {
        let isNegative = text.utf8.first == UInt8(ascii: "-")
        let parts = text.utf8.dropFirst(isNegative ? 1 : 0).split { $0 == UInt8(ascii: "e") || $0 == UInt8(ascii: "E") }
        guard let mantissa = parts.first else { return nil }
        let zero = UInt8(ascii: "0")
        let fractionCount = mantissa.drop { $0 != UInt8(ascii: ".") }.dropFirst().count
        let all = Array(mantissa.filter { $0 != UInt8(ascii: ".") })
        guard let first = all.firstIndex(where: { $0 != zero }), let last = all.lastIndex(where: { $0 != zero }) else { return 0 }
        guard let written = parts.count > 1 ? Int32(String(decoding: parts[1], as: UTF8.self)) : 0 else { return nil }
        let exponent = Int(written) - fractionCount + (all.count - 1 - last)
        guard exponent >= 0, last - first + 1 + exponent <= self.digitCountMax else { return nil }
        let digits = String(decoding: all[first...last], as: UTF8.self) + String(repeating: "0", count: exponent)
        return Int128(digits).map { isNegative ? -$0 : $0 }
    }
}
