// SPDX-License-Identifier: Apache-2.0
// What a span has recorded, and its OTLP JSON form.

internal import Instrumentation
internal import Tracing

struct SpanRecord: Sendable {
    /// The limit for events, and also for links.
    static let eventCountMax = 8

    let id: TraceContext
    let parent: TraceContext?
    var name: String
    let kind: SpanKind
    /// Both are nanoseconds since 1970.
    let start: UInt64
    var end: UInt64 = 0
    var attributes: SpanAttributes = [:]
    var status: SpanStatus?
    var events: [SpanEvent] = []
    var droppedEventCount = 0
    var links: [SpanLink] = []
    var droppedLinkCount = 0

    mutating func add(_ event: SpanEvent) {
        if self.events.count < Self.eventCountMax { self.events.append(event) } else { self.droppedEventCount += 1 }
    }

    mutating func add(_ link: SpanLink) {
        if self.links.count < Self.eventCountMax { self.links.append(link) } else { self.droppedLinkCount += 1 }
    }
}

/// OTLP's JSON differs from protobuf's usual one: ids are hexadecimal, and enumerations are always numbers.
enum OTLPJSON {
    static let attributeCountMax = 64
    static let arrayCountMax = 32
    /// In bytes of UTF-8.
    static let textSizeMax = 1024

    /// An ExportTraceServiceRequest. `spans` are results of ``span(_:)``.
    static func request(resource: SpanAttributes, version: String, spans: [String]) -> String {
        let scope = #"{"scope":{"name":"goferbroke","version":\#(self.text(version))},"spans":\#(self.list(spans))}"#
        return #"{"resourceSpans":[{"resource":{\#(self.attributes(resource))},"scopeSpans":[\#(scope)]}]}"#
    }

    static func span(_ span: SpanRecord) -> String {
        var json = #"{\#(self.ids(span.id)),"name":\#(self.text(span.name)),"kind":\#(self.number(of: span.kind))"#
        if let parent = span.parent { json += #","parentSpanId":"\#(parent.spanID)""# }
        json += #","startTimeUnixNano":"\#(span.start)","endTimeUnixNano":"\#(span.end)",\#(self.attributes(span.attributes))"#
        if !span.events.isEmpty {
            json += #","events":\#(self.list(span.events.map(self.event))),"droppedEventsCount":\#(span.droppedEventCount)"#
        }
        if !span.links.isEmpty {
            json += #","links":\#(self.list(span.links.compactMap(self.link))),"droppedLinksCount":\#(span.droppedLinkCount)"#
        }
        if let status = span.status {
            json += status.code == .ok ? #","status":{"code":1}"# : #","status":{"code":2,"message":\#(self.text(status.message ?? ""))}"#
        }
        return json + "}"
    }

    private static func ids(_ id: TraceContext) -> String { #""traceId":"\#(id.traceID)","spanId":"\#(id.spanID)""# }

    private static func event(_ event: SpanEvent) -> String {
        #"{"timeUnixNano":"\#(event.nanosecondsSinceEpoch)","name":\#(self.text(event.name)),\#(self.attributes(event.attributes))}"#
    }

    private static func link(_ link: SpanLink) -> String? {
        link.context[TraceContext.Key.self].map { "{\(self.ids($0)),\(self.attributes(link.attributes))}" }
    }

    private static func number(of kind: SpanKind) -> Int {
        switch kind {
        case .internal: 1
        case .server: 2
        case .client: 3
        case .producer: 4
        case .consumer: 5
        }
    }

    private static func attributes(_ attributes: SpanAttributes) -> String {
        var pairs: [String] = []
        // swift-format-ignore: ReplaceForEachWithForLoop
        attributes.forEach { key, value in pairs.append(#"{"key":\#(self.text(key)),"value":\#(self.value(value))}"#) }
        let json = #""attributes":\#(self.list(Array(pairs.sorted().prefix(self.attributeCountMax))))"#
        return pairs.count <= self.attributeCountMax ? json : json + #","droppedAttributesCount":\#(pairs.count - self.attributeCountMax)"#
    }

    private static func value(_ value: SpanAttribute) -> String {
        switch value {
        case .string(let text): #"{"stringValue":\#(self.text(text))}"#
        case .stringConvertible(let item): self.value(.string(item.description))
        case .bool(let flag): #"{"boolValue":\#(flag)}"#
        case .int32(let number): #"{"intValue":"\#(number)"}"#
        case .int64(let number): #"{"intValue":"\#(number)"}"#
        case .double(let number) where number.isFinite: #"{"doubleValue":\#(number)}"#
        case .double(let number): #"{"doubleValue":"\#(number.isNaN ? "NaN" : number < 0 ? "-Infinity" : "Infinity")"}"#
        case .stringArray(let items): self.array(items.map(SpanAttribute.string))
        case .stringConvertibleArray(let items): self.array(items.map(SpanAttribute.stringConvertible))
        case .boolArray(let items): self.array(items.map(SpanAttribute.bool))
        case .int32Array(let items): self.array(items.map(SpanAttribute.int32))
        case .int64Array(let items): self.array(items.map(SpanAttribute.int64))
        case .doubleArray(let items): self.array(items.map(SpanAttribute.double))
        default: "{}"
        }
    }

    private static func array(_ items: [SpanAttribute]) -> String {
        #"{"arrayValue":{"values":\#(self.list(items.prefix(self.arrayCountMax).map(self.value)))}}"#
    }

    private static func list(_ items: [String]) -> String { "[\(items.joined(separator: ","))]" }

    /// A JSON string. A text that is too long is cut between two Unicode scalars.
    private static func text(_ text: String) -> String {
        var json = "\""
        var size = 0
        for scalar in text.unicodeScalars {
            size += UTF8.width(scalar)
            if size > self.textSizeMax { break }
            if scalar.value < 0x20 {
                json += (scalar.value < 0x10 ? "\\u000" : "\\u00") + String(scalar.value, radix: 16)
            } else {
                if scalar == "\"" || scalar == "\\" { json += "\\" }
                json.unicodeScalars.append(scalar)
            }
        }
        return json + "\""
    }
}
