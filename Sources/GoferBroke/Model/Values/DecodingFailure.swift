// SPDX-License-Identifier: Apache-2.0
// Why bytes are not a value of the type that a reader expects.

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension GoferBrokeError {
    /// A value, request or answer that did not decode, usually because two nodes declare its type differently.
    public struct DecodingFailure: Sendable, Hashable, CustomStringConvertible {
        /// The process that could not decode the bytes.
        public enum Side: Sendable, Hashable {
            /// This process could not decode a value or an answer. After a request, the handler has run.
            case local
            /// The member could not decode the request, so its handler has not run.
            case remote
        }

        /// The process that could not decode the bytes.
        public let side: Side
        /// The type that this process expected, without its module.
        public let typeName: String
        /// The decoder's error. Nil for a type that does not travel as JSON.
        ///
        /// From the remote side, a missing key arrives as `keyNotFound` and any other error as `dataCorrupted`, each with its path.
        public let cause: DecodingError?

        /// The type and the cause, such as `Order: the key "items.0.count" is missing`.
        public var description: String {
            guard let summary = self.cause.map(DecodingSummary.init) else { return "\(self.typeName): the bytes are not such a value" }
            return "\(self.typeName): \(summary)"
        }

        /// Compares the sides and the descriptions, because a `DecodingError` cannot be compared.
        public static func == (left: Self, right: Self) -> Bool {
            left.side == right.side && left.description == right.description
        }

        /// Hashes the description.
        public func hash(into hasher: inout Hasher) {
            hasher.combine(self.description)
        }
    }
}

/// A value that frames another one, which is the type to name when it does not decode.
package protocol FramedValue: DeltaValue {
    static func framedFailure(in bytes: [UInt8]) -> GoferBrokeError.DecodingFailure
}

extension DeltaValue {
    /// Why `init(deltaBytes:)` has returned nil. It decodes the bytes again, so that a successful read pays nothing.
    package static func decodingFailure(in bytes: [UInt8]) -> GoferBrokeError.DecodingFailure {
        if let framed = Self.self as? any FramedValue.Type { return framed.framedFailure(in: bytes) }
        return GoferBrokeError.DecodingFailure(side: .local, typeName: "\(Self.self)", cause: Self.jsonType?.decodingError(in: bytes))
    }

    private static var jsonType: (any Decodable.Type)? {
        if let type = Self.self as? any CodableDeltaValue.Type { return type }
        let isJSONArray = Self.deltaValueType == .string && Self.self is any RandomAccessCollection.Type
        return isJSONArray ? Self.self as? any Decodable.Type : nil
    }
}

extension Decodable {
    fileprivate static func decodingError(in json: [UInt8]) -> DecodingError? {
        do {
            _ = try JSONDecoder().decode(Self.self, from: Data(json))
            return nil
        } catch let error as DecodingError {
            return error
        } catch {
            return .dataCorrupted(DecodingError.Context(codingPath: [], debugDescription: "\(error)", underlyingError: error))
        }
    }
}

/// A `DecodingError` in a form that fits a log line and a handler's answer.
private struct DecodingSummary: Codable, CustomStringConvertible {
    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { Int(self.stringValue) }

        init(stringValue: String) {
            self.stringValue = stringValue
        }

        init(intValue: Int) {
            self.stringValue = String(intValue)
        }
    }

    /// The sender's data can be part of a key or a message.
    private static let textSizeMax = 200
    private static let depthMax = 16

    var path: [String]
    var missingKey: String?
    var message: String

    init(_ error: DecodingError) {
        var context = DecodingError.Context(codingPath: [], debugDescription: "\(error)")
        switch error {
        case .keyNotFound(let key, let found):
            self.missingKey = Self.bounded(key.stringValue)
            context = DecodingError.Context(codingPath: found.codingPath, debugDescription: "")
        case .typeMismatch(_, let found), .valueNotFound(_, let found), .dataCorrupted(let found): context = found
        @unknown default: break
        }
        self.path = context.codingPath.prefix(Self.depthMax).map { key in key.intValue.map(String.init) ?? Self.bounded(key.stringValue) }
        self.message = Self.bounded(context.debugDescription)
    }

    var description: String {
        if let key = self.missingKey { return "the key \"\((self.path + [key]).joined(separator: "."))\" is missing" }
        return self.path.isEmpty ? self.message : "at \"\(self.path.joined(separator: "."))\": \(self.message)"
    }

    var error: DecodingError {
        let context = DecodingError.Context(codingPath: self.path.map(Key.init(stringValue:)), debugDescription: self.message)
        return self.missingKey.map { .keyNotFound(Key(stringValue: $0), context) } ?? .dataCorrupted(context)
    }

    private static func bounded(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.prefix(Self.textSizeMax)))
    }
}

/// What a node answers in place of a handler whose input does not decode. Callers recognise it by its name.
struct GoferBrokeUndecodableRequest: Error, Codable, CustomStringConvertible {
    private let typeName: String
    private let summary: DecodingSummary?

    init(_ failure: GoferBrokeError.DecodingFailure) {
        self.typeName = failure.typeName
        self.summary = failure.cause.map(DecodingSummary.init)
    }

    /// Nil for any other error.
    init?(_ error: EncodedError) {
        guard error.typeName == EncodedError.name(of: Self.self), let coded = Coded<Self>(deltaBytes: Array(error.json.utf8)) else {
            return nil
        }
        self = coded.value
    }

    var failure: GoferBrokeError.DecodingFailure {
        GoferBrokeError.DecodingFailure(side: .remote, typeName: self.typeName, cause: self.summary?.error)
    }

    var description: String { "the request is not a valid \(self.failure); the receiver could not decode it, so nothing has run" }
}
