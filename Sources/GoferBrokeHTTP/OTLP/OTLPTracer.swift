// SPDX-License-Identifier: Apache-2.0
// A tracer for swift-distributed-tracing that passes sampled spans on when they end.

internal import GoferBroke
internal import Instrumentation
internal import Tracing

struct OTLPTracer: Tracer {
    let sampler: TraceSampler
    let export: @Sendable (SpanRecord) -> Void

    func startSpan<Instant: TracerInstant>(
        _ operationName: String,
        context: @autoclosure () -> ServiceContext,
        ofKind kind: SpanKind,
        at instant: @autoclosure () -> Instant,
        function: String,
        file fileID: String,
        line: UInt
    ) -> OTLPSpan {
        var context = context()
        let parent = context[TraceContext.Key.self]
        let id = TraceContext(parent: parent, sampler: self.sampler)
        context[TraceContext.Key.self] = id
        let record = SpanRecord(id: id, parent: parent, name: operationName, kind: kind, start: instant().nanosecondsSinceEpoch)
        return OTLPSpan(context: context, record: id.isSampled ? record : nil, export: self.export)
    }

    /// The protocol has deprecated this. ``OTLPTracing/finish()`` sends the last spans.
    func forceFlush() {}

    func inject<Carrier, Inject: Injector>(_ context: ServiceContext, into carrier: inout Carrier, using injector: Inject)
    where Inject.Carrier == Carrier {
        guard let id = context[TraceContext.Key.self] else { return }
        injector.inject(id.traceparent, forKey: "traceparent", into: &carrier)
        if !id.state.isEmpty { injector.inject(id.state, forKey: "tracestate", into: &carrier) }
    }

    func extract<Carrier, Extract: Extractor>(_ carrier: Carrier, into context: inout ServiceContext, using extractor: Extract)
    where Extract.Carrier == Carrier {
        guard let text = extractor.extract(key: "traceparent", from: carrier), var id = TraceContext(traceparent: text) else { return }
        id.state = TraceContext.state(extractor.extract(key: "tracestate", from: carrier) ?? "")
        context[TraceContext.Key.self] = id
    }
}

struct OTLPSpan: Span {
    let context: ServiceContext
    /// Holds nil if the span is not sampled or has ended.
    private let record: Mutex<SpanRecord?>
    private let export: @Sendable (SpanRecord) -> Void

    init(context: ServiceContext, record: SpanRecord?, export: @escaping @Sendable (SpanRecord) -> Void) {
        self.context = context
        self.record = Mutex(record)
        self.export = export
    }

    var isRecording: Bool { self.record.withLock { $0 != nil } }

    var operationName: String {
        get { self.record.withLock { $0?.name ?? "" } }
        nonmutating set { self.record.withLock { $0?.name = newValue } }
    }

    var attributes: SpanAttributes {
        get { self.record.withLock { $0?.attributes ?? [:] } }
        nonmutating set { self.record.withLock { $0?.attributes = newValue } }
    }

    func setStatus(_ status: SpanStatus) {
        self.record.withLock { $0?.status = status }
    }

    func addEvent(_ event: SpanEvent) {
        self.record.withLock { $0?.add(event) }
    }

    func addLink(_ link: SpanLink) {
        self.record.withLock { $0?.add(link) }
    }

    func recordError<Instant: TracerInstant>(_ error: any Error, attributes: SpanAttributes, at instant: @autoclosure () -> Instant) {
        guard self.isRecording else { return }
        var all: SpanAttributes = ["exception.type": .string("\(type(of: error))"), "exception.message": .string("\(error)")]
        all.merge(attributes)
        self.addEvent(SpanEvent(name: "exception", at: instant(), attributes: all))
    }

    func end<Instant: TracerInstant>(at instant: @autoclosure () -> Instant) {
        guard var record = self.record.withLock({ $0.take() }) else { return }
        // The system's clock may have been set back.
        record.end = max(record.start, instant().nanosecondsSinceEpoch)
        self.export(record)
    }
}
