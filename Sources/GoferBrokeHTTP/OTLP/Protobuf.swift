// SPDX-License-Identifier: Apache-2.0
// The parts of protobuf's wire format that OTLP needs: https://protobuf.dev/programming-guides/encoding/

enum Protobuf {
    static func field(_ number: UInt64, varint value: UInt64) -> [UInt8] { self.varint(number << 3) + self.varint(value) }

    static func field(_ number: UInt64, fixed64 value: UInt64) -> [UInt8] {
        self.varint(number << 3 | 1) + withUnsafeBytes(of: value.littleEndian) { Array($0) }
    }

    static func field(_ number: UInt64, bytes: [UInt8]) -> [UInt8] {
        self.varint(number << 3 | 2) + self.varint(UInt64(bytes.count)) + bytes
    }

    private static func varint(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(value & 0x7f) | 0x80] + self.varint(value >> 7)
    }

    /// The content of a field without its tag and length. Nil if the field is missing, or the message is malformed before it.
    static func content(ofField number: UInt64, in message: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        var rest = message
        while let tag = self.takeVarint(&rest) {
            let size: UInt64? =
                switch tag & 7 {
                case 0: UInt64(rest.prefix { $0 >= 0x80 }.count + 1)
                case 1: 8
                case 2: self.takeVarint(&rest)
                case 5: 4
                default: nil
                }
            guard let size, size <= rest.count else { return nil }
            if tag >> 3 == number { return rest.prefix(Int(size)) }
            rest.removeFirst(Int(size))
        }
        return nil
    }

    static func takeVarint(_ bytes: inout ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = bytes.popFirst() else { return nil }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
        }
        return nil
    }
}
