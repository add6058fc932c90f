// SPDX-License-Identifier: Apache-2.0
// Reads the integers of a request exactly.
//
// JSONDecoder converts some numbers through Double, so it turns 4503599627370497.5 into an Int64. It does not expose a number's text.
// A request that has such a number is therefore decoded a second time with its numbers in quotes.

extension ClientRequestMessage {
    /// Decodes a request. No integer in it is rounded.
    package init(payload: [UInt8]) throws(ClientFailure) {
        if let request = SimpleRequest(payload: payload) {
            self = Self(request)
        } else {
            self = try Self(anyPayload: payload)
        }
    }

    /// As ``init(payload:)``, always through JSONDecoder.
    init(anyPayload payload: [UInt8]) throws(ClientFailure) {
        self = try ClientJSON.decode(from: payload)
        let hasCount = self.wait != nil || self.call != nil
        guard self.value?.isNumber == true || self.ttlMilliseconds != nil || self.timeoutMilliseconds != nil || hasCount else { return }
        // JSONDecoder also accepts UTF-16 and UTF-32, in which the numbers would not be found.
        guard !payload.contains(0) else { throw ClientFailure(.badRequest, "a request must be encoded as UTF-8") }
        guard let quoted = NumberText.quotingNumbers(in: payload) else { return }
        let texts: NumberTexts = try ClientJSON.decode(from: quoted)
        self.ttlMilliseconds = try texts.ttl.map { text throws(ClientFailure) in try Self.milliseconds(text, field: "ttl_ms") }
        self.timeoutMilliseconds = try texts.timeout.map { text throws(ClientFailure) in try Self.milliseconds(text, field: "timeout_ms") }
        for (field, text) in [("wait", self.wait == .all ? nil : texts.wait), ("call", texts.call)] {
            guard let text, NumberText.integer(text) == nil else { continue }
            throw ClientFailure(.badRequest, "field \"\(field)\" must be a whole number, not \(text.clientQuoted)")
        }
        guard self.value?.isNumber == true, let text = texts.value else { return }
        if self.type == DeltaValueType.float64.description {
            if let whole = Int128(text), ClientValue.double(whole) == nil {
                throw ClientFailure(.wrongType, "the integer \(whole) has no exact float64; write it with a fraction to allow rounding")
            }
        } else if let whole = NumberText.integer(text), let value = ClientValue(exactly: whole) {
            self.value = value
        } else {
            // No integer type accepts this, so the conversion reports the range of the requested type.
            self.value = .number(.infinity)
        }
    }

    private static func milliseconds(_ text: String, field: String) throws(ClientFailure) -> UInt64 {
        guard let whole = NumberText.integer(text), let value = UInt64(exactly: whole) else {
            throw ClientFailure(.badRequest, "field \"\(field)\" must be a whole number of milliseconds, not \(text.clientQuoted)")
        }
        return value
    }
}

extension ClientValue {
    fileprivate init?(exactly whole: Int128) {
        guard let value = Int64(exactly: whole).map(Self.signed) ?? UInt64(exactly: whole).map(Self.unsigned) else { return nil }
        self = value
    }

    fileprivate var isNumber: Bool {
        switch self {
        case .signed, .unsigned, .number: return true
        case .text, .base64, .bool: return false
        }
    }
}

/// The numeric fields of a request whose numbers are in quotes.
private struct NumberTexts: Decodable {
    var value: String?
    var ttl: String?
    var timeout: String?
    var wait: String?
    var call: String?

    private enum CodingKeys: String, CodingKey {
        case value, wait, call
        case ttl = "ttl_ms"
        case timeout = "timeout_ms"
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.value = try? container.decode(String.self, forKey: .value)
        self.ttl = try container.decodeIfPresent(String.self, forKey: .ttl)
        self.timeout = try container.decodeIfPresent(String.self, forKey: .timeout)
        self.wait = try container.decodeIfPresent(String.self, forKey: .wait)
        self.call = try container.decodeIfPresent(String.self, forKey: .call)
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
