// SPDX-License-Identifier: Apache-2.0
// Continues the trace that an HTTP request belongs to.

internal import GoferBroke
internal import Instrumentation
internal import NIOHTTP1
internal import ServiceContextModule
internal import Tracing

enum RequestSpan {
    /// Runs `body` in a server span if the request has a trace context. Other requests get none, because the web page polls.
    static func run(_ request: HTTPRequest, node: String, _ body: () async -> ClientFailure?) async {
        var context = ServiceContext.topLevel
        InstrumentationSystem.instrument.extract(request.head.headers, into: &context, using: HeaderExtractor())
        guard !context.isEmpty else {
            _ = await body()
            return
        }
        let span = startSpan("\(request.head.method.rawValue) \(request.path)", context: context, ofKind: .server)
        span.attributes["http.request.method"] = request.head.method.rawValue
        span.attributes["http.route"] = request.path
        span.attributes["url.path"] = request.path
        span.attributes["url.scheme"] = request.isEncrypted ? "https" : "http"
        span.attributes["goferbroke.node"] = node
        let failure = await ServiceContext.$current.withValue(span.context) { await body() }
        // By OpenTelemetry's conventions, a client's mistake is not an error of the server's span.
        if let failure, failure.status.code >= 500, failure.code != .cancelled {
            span.attributes["error.type"] = failure.code.rawValue
            span.setStatus(SpanStatus(code: .error))
        }
        span.end()
    }
}

private struct HeaderExtractor: Extractor {
    func extract(key: String, from carrier: HTTPHeaders) -> String? {
        let values = carrier[key]
        // A repeated header is a list, which `traceparent` must not be.
        return values.isEmpty || (values.count > 1 && key == "traceparent") ? nil : values.joined(separator: ",")
    }
}
