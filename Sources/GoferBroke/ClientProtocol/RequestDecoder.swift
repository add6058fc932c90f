// SPDX-License-Identifier: Apache-2.0
// Decodes a request strictly: an unknown, missing or null field is refused by name, and no integer is rounded.

internal import GoferBrokeConfiguration

/// The name of any field.
struct JSONField: CodingKey {
    var stringValue: String
    var intValue: Int? { nil }

    init(_ name: String) {
        self.stringValue = name
    }

    init(stringValue: String) {
        self.init(stringValue)
    }

    init?(intValue: Int) {
        return nil
    }
}

/// An object whose fields are not decoded yet.
struct JSONFields: Decodable {
    let container: KeyedDecodingContainer<JSONField>

    init(from decoder: any Decoder) throws(ClientFailure) {
        guard let container = try? decoder.container(keyedBy: JSONField.self) else {
            throw ClientFailure(.badRequest, "a request must be a JSON object")
        }
        self.container = container
    }
}

extension KeyedDecodingContainer<JSONField> {
    func refuseFields(except known: [String], hint: @autoclosure () -> String) throws(ClientFailure) {
        guard let name = self.allKeys.map(\.stringValue).filter({ !known.contains($0) }).min() else { return }
        throw ClientFailure(.badRequest, "unknown field \(name.clientQuoted); \(hint())", cause: .unknownField)
    }
}

/// Stands between JSONDecoder and the initializer that the compiler writes for a request.
final class RequestDecoder {
    let verb: ClientVerb
    private let fields: KeyedDecodingContainer<JSONField>
    private var numbers: ExactNumbers
    /// Whether the payload was made from a URL's query, in which booleans and numbers are strings too.
    private let isQuery: Bool

    init(payload: [UInt8], isQuery: Bool = false) throws(ClientFailure) {
        let fields = try ClientJSON.decode(JSONFields.self, from: payload).container
        var list: String { ClientVerb.allCases.map(\.rawValue).joined(separator: ", ") }
        guard let word = try? fields.decode(String.self, forKey: JSONField("verb")) else {
            throw ClientFailure(.badRequest, "a request needs the field \"verb\", one of \(list)")
        }
        guard let verb = ClientVerb(rawValue: word) else {
            throw ClientFailure(.unknownVerb, "unknown verb \(word.clientQuoted); the verbs are \(list)")
        }
        self.verb = verb
        self.fields = fields
        self.numbers = ExactNumbers(payload: payload)
        self.isQuery = isQuery
    }

    func request<Request: ClientRequestMessage>(_ type: Request.Type) throws(ClientFailure) -> Request {
        let known = Request.fields
        try self.fields.refuseFields(
            except: known + ["verb"],
            hint: "\(self.verb.rawValue) takes \(known.isEmpty ? "no fields" : known.joined(separator: ", "))"
        )
        do {
            let request = try Request(from: self)
            try request.validate()
            return request
        } catch {
            throw error as? ClientFailure ?? ClientFailure(.badRequest, "\(error)")
        }
    }

    private func value<Value: Decodable>(of name: String) throws -> Value {
        let field = JSONField(name)
        guard self.fields.contains(field) else { throw ClientFailure(.badRequest, "\(self.verb.rawValue) needs the field \"\(name)\"") }
        // A text that does not fit its field's type is refused below, as any string in such a field is.
        if self.isQuery, let text = try? self.fields.decode(String.self, forKey: field) {
            if Value.self == Bool.self, let flag = Bool(text), let parsed = flag as? Value { return parsed }
            if Value.self == UInt64.self, let number = UInt64(text), let parsed = number as? Value { return parsed }
        }
        let value: Value
        do {
            value = try self.fields.decode(Value.self, forKey: field)
        } catch {
            throw self.refusal(of: field, as: Value.self, after: error)
        }
        switch value {
        case let given as ClientValue where given.isNumber:
            let type = try? self.fields.decode(String.self, forKey: JSONField("type"))
            return try self.numbers.value(of: field, isFloat: type == DeltaValueType.float64.description) as? Value ?? value
        case let wait as ClientWait where wait.count != nil: try self.numbers.requireWhole(field)
        case is UInt64: return try self.numbers.requireWhole(field) as? Value ?? value
        case is ClientInstance:
            try self.fields.nestedContainer(keyedBy: JSONField.self, forKey: field).refuseFields(
                except: ClientInstance.CodingKeys.allCases.map(\.rawValue),
                hint: "\"\(name)\" must be \(ClientInstance.expected)"
            )
        case is [ServiceRegistration]:
            let known = ["id", "service", "port", "tags", "metadata", "weight", "checks", "address"]
            for element in try self.fields.decode([JSONFields].self, forKey: field) {
                try element.container.refuseFields(except: known, hint: "an instance takes \(known.joined(separator: ", "))")
            }
        default: break
        }
        return value
    }

    private func refusal(of field: JSONField, as type: Any.Type, after error: any Error) -> ClientFailure {
        let name = field.stringValue
        var failure = ClientFailure(.badRequest, "field \"\(name)\" must be \(Self.expected(type, name: name))")
        if let known = error as? ClientFailure {
            failure = ClientFailure(known.code, "field \"\(name)\": \(known.message)", cause: known.cause)
        }
        if type == ClientValue.self, self.isStructure(field) {
            failure.message += "; send an object or an array as JSON text in a string, and give its type as \"type\":\"string\""
        }
        return failure
    }

    /// Whether a field is an array, or an object other than `{"base64": …}`.
    private func isStructure(_ field: JSONField) -> Bool {
        if (try? self.fields.nestedUnkeyedContainer(forKey: field)) != nil { return true }
        return (try? self.fields.nestedContainer(keyedBy: JSONField.self, forKey: field))?.contains(JSONField("base64")) == false
    }

    private static func expected(_ type: Any.Type, name: String) -> String {
        switch type {
        case is String.Type: "a string"
        case is Bool.Type: "true or false"
        case is UInt64.Type: name.hasSuffix("_ms") ? "a number of milliseconds" : "a whole number"
        case is [String].Type: "an array of strings"
        case is [String: String].Type: "an object whose values are strings"
        case is ClientLabel.Type, is ClientPayload.Type: "a string or {\"base64\": …}"
        case is ClientValue.Type: "a string, a number, true, false or {\"base64\": …}"
        case is ClientWait.Type: ClientWait.expected
        case is ClientInstance.Type: ClientInstance.expected
        case is [AnnouncedCheck].Type: "an array of objects with kind, and with path for http and https"
        case is [ServiceRegistration].Type: "an array of objects with id, service, port, tags, metadata, weight and checks"
        case is [InstanceKey].Type: "an array of objects with service, node and id"
        case is [ClientKeyGroup].Type: "an array of objects with group and keys"
        default: "as docs/reference/CLIENT.md describes it"
        }
    }
}

extension RequestDecoder: Decoder {
    private static let notFlat = ClientFailure(.failed, "a request's type must decode each of its fields whole")

    private struct Container<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let decoder: RequestDecoder

        var codingPath: [any CodingKey] { [] }
        var allKeys: [Key] { self.decoder.fields.allKeys.compactMap { Key(stringValue: $0.stringValue) } }

        func contains(_ key: Key) -> Bool { self.decoder.fields.contains(JSONField(key.stringValue)) }
        /// Null must not pass for an omitted field, which may mean "all".
        func decodeNil(forKey key: Key) -> Bool { false }
        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value { try self.decoder.value(of: key.stringValue) }

        func nestedContainer<Inner>(keyedBy type: Inner.Type, forKey key: Key) throws -> KeyedDecodingContainer<Inner> { throw notFlat }
        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer { throw notFlat }
        func superDecoder() throws -> any Decoder { throw notFlat }
        func superDecoder(forKey key: Key) throws -> any Decoder { throw notFlat }
    }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> { KeyedDecodingContainer(Container<Key>(decoder: self)) }
    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Self.notFlat }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Self.notFlat }
}
