// SPDX-License-Identifier: Apache-2.0
// The messages of opentelemetry/proto/trace/v1/trace.proto, for both encodings.

internal import Instrumentation
internal import Tracing

enum OTLPMessages {
    typealias Field = OTLPField

    static let attributeCountMax = 64
    static let arrayCountMax = 32

    /// An ExportTraceServiceRequest. `spans` are encoded results of ``span(_:)``.
    static func request(resource: SpanAttributes, version: String, spans: [[UInt8]]) -> [Field] {
        let scope = [Field(1, "name", .text("goferbroke")), Field(2, "version", .text(version))]
        let scopeSpans = [Field(1, "scope", .message(scope)), Field(2, "spans", .repeated(spans.map { .encoded($0) }))]
        let resourceSpans = [
            Field(1, "resource", .message(self.attributes(resource, number: 1))),
            Field(2, "scopeSpans", .repeated([.message(scopeSpans)])),
        ]
        return [Field(1, "resourceSpans", .repeated([.message(resourceSpans)]))]
    }

    static func span(_ span: SpanRecord) -> [Field] {
        var fields = self.ids(span.id)
        if let parent = span.parent { fields.append(Field(4, "parentSpanId", .id([parent.span]))) }
        fields.append(Field(5, "name", .text(span.name)))
        fields.append(Field(6, "kind", .count(self.number(of: span.kind))))
        fields.append(Field(7, "startTimeUnixNano", .time(span.start)))
        fields.append(Field(8, "endTimeUnixNano", .time(span.end)))
        fields += self.attributes(span.attributes, number: 9)
        if !span.events.isEmpty {
            fields.append(Field(11, "events", .repeated(span.events.map(self.event))))
            fields.append(Field(12, "droppedEventsCount", .count(span.droppedEventCount)))
        }
        if !span.links.isEmpty {
            fields.append(Field(13, "links", .repeated(span.links.compactMap(self.link))))
            fields.append(Field(14, "droppedLinksCount", .count(span.droppedLinkCount)))
        }
        if let status = span.status {
            let error = [Field(2, "message", .text(status.message ?? "")), Field(3, "code", .count(2))]
            fields.append(Field(15, "status", .message(status.code == .ok ? [Field(3, "code", .count(1))] : error)))
        }
        return fields
    }

    /// The first fields of both a span and a link.
    private static func ids(_ id: TraceContext) -> [Field] {
        let fields = [Field(1, "traceId", .id([id.traceHigh, id.traceLow])), Field(2, "spanId", .id([id.span]))]
        return id.state.isEmpty ? fields : fields + [Field(3, "traceState", .text(id.state))]
    }

    private static func event(_ event: SpanEvent) -> Field.Value {
        let fields = [Field(1, "timeUnixNano", .time(event.nanosecondsSinceEpoch)), Field(2, "name", .text(event.name))]
        return .message(fields + self.attributes(event.attributes, number: 3))
    }

    private static func link(_ link: SpanLink) -> Field.Value? {
        link.context[TraceContext.Key.self].map { .message(self.ids($0) + self.attributes(link.attributes, number: 4)) }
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

    /// In every message, the count of dropped attributes has the number after that of the attributes.
    private static func attributes(_ attributes: SpanAttributes, number: UInt64) -> [Field] {
        var pairs: [(key: String, value: SpanAttribute)] = []
        // swift-format-ignore: ReplaceForEachWithForLoop
        attributes.forEach { pairs.append(($0, $1)) }
        let kept = pairs.sorted { $0.key < $1.key }.prefix(self.attributeCountMax).map {
            Field.Value.message([Field(1, "key", .text($0.key)), Field(2, "value", .message(self.value($0.value)))])
        }
        let fields = [Field(number, "attributes", .repeated(kept))]
        return kept.count == pairs.count ? fields : fields + [Field(number + 1, "droppedAttributesCount", .count(pairs.count - kept.count))]
    }

    private static func value(_ value: SpanAttribute) -> [Field] {
        switch value {
        case .string(let text): [Field(1, "stringValue", .text(text))]
        case .stringConvertible(let item): self.value(.string(item.description))
        case .bool(let flag): [Field(2, "boolValue", .bool(flag))]
        case .int32(let number): self.value(.int64(Int64(number)))
        case .int64(let number): [Field(3, "intValue", .int64(number))]
        case .double(let number): [Field(4, "doubleValue", .double(number))]
        case .stringArray(let items): self.array(items.map(SpanAttribute.string))
        case .stringConvertibleArray(let items): self.array(items.map(SpanAttribute.stringConvertible))
        case .boolArray(let items): self.array(items.map(SpanAttribute.bool))
        case .int32Array(let items): self.array(items.map(SpanAttribute.int32))
        case .int64Array(let items): self.array(items.map(SpanAttribute.int64))
        case .doubleArray(let items): self.array(items.map(SpanAttribute.double))
        default: []
        }
    }

    private static func array(_ items: [SpanAttribute]) -> [Field] {
        let values = items.prefix(self.arrayCountMax).map { Field.Value.message(self.value($0)) }
        return [Field(5, "arrayValue", .message([Field(1, "values", .repeated(values))]))]
    }
}
