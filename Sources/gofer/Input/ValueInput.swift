// SPDX-License-Identifier: Apache-2.0
// Values, keys and durations as they are written on the command line.

internal import ArgumentParser
internal import GoferBroke
internal import GoferBrokeAgent
internal import GoferBrokeConfiguration

/// Reading what was typed.
enum ValueInput {
    /// The value of a type that a text stands for.
    ///
    /// - Parameters:
    ///   - text: As typed: text for `string`, digits for numbers, `true` or `false`, hexadecimal digits for `bytes`.
    ///   - typeName: The type by name; nil means `string`, or `bytes` where `isHex`.
    ///   - isHex: The text is hexadecimal digits, for `bytes` and for UTF-8 of a `string`.
    static func value(_ text: String, typeName: String?, isHex: Bool) throws(CommandFailure) -> (type: DeltaValueType, value: ClientValue) {
        let type = try self.type(typeName ?? (isHex ? "bytes" : "string"))
        if isHex || type == .bytes {
            guard type == .bytes || type == .string else {
                throw .usage("--hex requires --type bytes or string, not \(type)")
            }
            guard isHex else {
                throw .usage("--type bytes requires --hex with hexadecimal digits, or --file")
            }
            guard let bytes = [UInt8](hex: text) else {
                throw .usage("\(text.quoted) is not hexadecimal; write two digits per byte, such as 00ff")
            }
            guard type == .bytes || String(validating: bytes, as: UTF8.self) != nil else {
                throw .usage("these bytes are not UTF-8; use --type bytes")
            }
            return (type, .base64(bytes))
        }
        return (type, try self.value(text, of: type))
    }

    /// Nodes know only the canonical names, so these never reach the client protocol.
    private static let typeAliases: [String: DeltaValueType] = ["float": .float64, "double": .float64, "integer": .int, "boolean": .bool]

    /// The type with this name or alias.
    static func type(_ name: String) throws(CommandFailure) -> DeltaValueType {
        guard let type = DeltaValueType(name: name) ?? self.typeAliases[name.lowercased()] else {
            let list = DeltaValueType.all.map(\.description).joined(separator: ", ")
            throw .usage("unknown type \(name.quoted); use one of \(list)")
        }
        return type
    }

    private static func value(_ text: String, of type: DeltaValueType) throws(CommandFailure) -> ClientValue {
        switch type {
        case .string: return .text(text)
        case .bool:
            guard let value = Quantity.boolean(text) else {
                throw .usage("\(text.quoted) is not a bool; write true or false (or yes, no, on, off, 1, 0)")
            }
            return .bool(value)
        case .float64:
            let number = Quantity.plainNumber(text)
            if let name = self.specialFloats[number.lowercased()] { return .text(name) }
            guard let value = Quantity.float(number) else {
                let advice = Quantity.numberHint(text) ?? "write a number such as 1.5e3, or NaN, Infinity or -Infinity"
                throw .usage("\(text.quoted) is not a float64; \(advice)")
            }
            guard self.isExact(value, number) else {
                throw .usage("\(text.quoted) has no exact float64: it would be stored as \(value)")
            }
            return .number(value)
        case .int, .int64: return try self.integer(text, type, Int64.self)
        case .int8: return try self.integer(text, type, Int8.self)
        case .int16: return try self.integer(text, type, Int16.self)
        case .int32: return try self.integer(text, type, Int32.self)
        case .uint8: return try self.integer(text, type, UInt8.self)
        case .uint16: return try self.integer(text, type, UInt16.self)
        case .uint32: return try self.integer(text, type, UInt32.self)
        case .uint64: return try self.integer(text, type, UInt64.self)
        default: throw .usage("the type \(type) cannot be given on the command line")
        }
    }

    /// The names that the client protocol uses for the values that JSON has no number for.
    private static let specialFloats = [
        "nan": "NaN", "inf": "Infinity", "+inf": "Infinity", "infinity": "Infinity", "+infinity": "Infinity", "-inf": "-Infinity",
        "-infinity": "-Infinity",
    ]

    /// Nothing is rounded that was written as a whole number, and nothing vanishes.
    private static func isExact(_ value: Double, _ text: String) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let isWhole = parts.count == 1 || (parts.count == 2 && parts[1].allSatisfy { $0 == "0" })
        if isWhole, let whole = Int128(parts[0]) { return Double(exactly: whole) != nil }
        let mantissa = text.prefix { $0 != "e" && $0 != "E" }
        return value != 0 || !mantissa.contains { ("1"..."9").contains($0) }
    }

    private static func integer<Number: FixedWidthInteger>(
        _ text: String,
        _ type: DeltaValueType,
        _ number: Number.Type
    ) throws(CommandFailure) -> ClientValue {
        guard let value = Number(Quantity.plainNumber(text), radix: 10) else {
            let kind = type == .int || type == .int8 || type == .int16 || type == .int32 || type == .int64 ? "an" : "a"
            let advice = Quantity.numberHint(text) ?? "write an integer from \(Number.min) to \(Number.max)"
            throw .usage("\(text.quoted) is not \(kind) \(type); \(advice)")
        }
        return value < 0 ? .signed(Int64(value)) : .unsigned(UInt64(value))
    }

    /// The most bytes of a file: no node takes a larger value.
    private static let fileSizeMax = 4 << 20

    /// The bytes of a file as they are: a `string` (the default) or `bytes`; `-` is standard input.
    static func value(
        ofFile file: String,
        typeName: String?,
        isHex: Bool
    ) throws(CommandFailure) -> (type: DeltaValueType, value: ClientValue) {
        let type = try self.type(typeName ?? "string")
        guard type == .string || type == .bytes, !isHex else {
            throw .usage("--file requires --type string or bytes, and cannot be combined with --hex")
        }
        let bytes = try self.bytes(ofFile: file)
        guard type == .bytes || String(validating: bytes, as: UTF8.self) != nil else {
            throw .usage("\(file == "-" ? "standard input" : file.quoted) is not UTF-8; use --type bytes")
        }
        return (type, type == .bytes ? .base64(bytes) : ClientValue(text: bytes))
    }

    /// The bytes of a value or payload in a file; `-` is standard input.
    static func bytes(ofFile file: String) throws(CommandFailure) -> [UInt8] {
        let bytes = try InputFile.bytes(of: file, limit: self.fileSizeMax)
        guard bytes.count <= self.fileSizeMax else {
            throw CommandFailure(
                .failed,
                .valueSize,
                "the value in \(file.quoted) is larger than \(self.fileSizeMax) bytes, the highest possible MaxValueSize"
            )
        }
        return bytes
    }

    /// Tags that are written as `KEY=VALUE`. One that no node can have fails as it would on a node.
    static func tags(_ arguments: [String]) throws(CommandFailure) -> [String: String] {
        let tags: [String: String]
        do {
            tags = try TagText.tags(in: arguments)
        } catch {
            throw .usage(error.cause)
        }
        for (key, value) in tags.sorted(by: { $0.key < $1.key }) {
            if let reason = TagList.reasonToRefuse(key: key, value: value) { throw CommandFailure(.failed, .badRequest, reason) }
        }
        return tags
    }

    /// The key of a tag.
    static func tagKey(_ argument: String) throws(CommandFailure) -> String {
        do {
            return try TagText.key(in: argument)
        } catch {
            throw .usage(error.cause)
        }
    }

    /// A key group or key: text, or hexadecimal digits.
    static func label(_ text: String, isHex: Bool, _ what: String) throws(CommandFailure) -> DeltaLabel {
        guard isHex else { return DeltaLabel(text) }
        guard let bytes = [UInt8](hex: text) else {
            throw .usage("the \(what) \(text.quoted) is not hexadecimal; write two digits per byte, such as 00ff")
        }
        return DeltaLabel(bytes: bytes)
    }

    /// A duration such as `500ms`, `1.5 s` or `1h30m`, in whole milliseconds.
    static func milliseconds(_ text: String, _ option: String) throws(CommandFailure) -> UInt64 {
        guard let micros = Quantity.duration(text, bareMilliseconds: false).map(Quantity.microseconds) else {
            let advice = Quantity.durationHint(text) ?? "write a number and a unit, such as 500ms, 10m or 1h30m"
            throw .usage("\(option) \(text.quoted) is not a duration; \(advice)")
        }
        guard micros > 0, micros.isMultiple(of: 1_000) else {
            throw .usage("\(option) \(text.quoted) must be at least 1ms and a whole number of milliseconds")
        }
        return UInt64(micros / 1_000)
    }

    /// The value of an integer option, such as `100000` or `100_000`. Pass it as the option's `transform`.
    @Sendable static func count(_ text: String) throws -> Int {
        guard let value = Quantity.integer(text) else { throw ValidationError(Quantity.numberHint(text) ?? "expected a whole number") }
        return value
    }

    /// The value of an option in whole seconds: a number, or a duration such as `1m30s`. Pass it as the option's `transform`.
    @Sendable static func seconds(_ text: String) throws -> Int {
        if let value = Quantity.integer(text) { return value }
        guard let micros = Quantity.duration(text, bareMilliseconds: false).map(Quantity.microseconds), micros.isMultiple(of: 1_000_000)
        else { throw ValidationError(Quantity.numberHint(text) ?? "expected whole seconds, such as 90 or 1m30s") }
        return Int(clamping: micros / 1_000_000)
    }
}
