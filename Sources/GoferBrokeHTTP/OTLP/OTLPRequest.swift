// SPDX-License-Identifier: Apache-2.0
// One POST to a collector, on a connection of its own, and what its answer means.

internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

enum OTLPOutcome: Sendable {
    /// A partial success has rejected spans. They must not be sent again.
    case accepted(rejectedCount: Int)
    case retry(reason: String, afterSeconds: Int?)
    case failed(reason: String)
}

enum OTLPRequest {
    /// For the head and the body together, in bytes.
    static let responseSizeMax = 64 * 1024

    /// The future succeeds within the settings' timeout, and never fails. No outcome quotes the response, which may repeat our headers.
    static func post(_ body: ByteBuffer, settings: OTLPSettings, version: String, on loop: any EventLoop) -> EventLoopFuture<OTLPOutcome> {
        let timeout = TimeAmount.milliseconds(Int64(settings.timeoutMilliseconds))
        let deadline = NIODeadline.now() + timeout
        let head = self.head(settings, version: version, bodySize: body.readableBytes)
        let connected = ClientBootstrap(group: loop).connectTimeout(timeout)
            .connect(host: settings.endpoint.host, port: settings.endpoint.port)
        let answered = connected.flatMapThrowing { channel -> EventLoopFuture<OTLPOutcome> in
            guard channel.isActive else { throw ChannelError.ioOnClosedChannel }
            let pipeline = channel.pipeline.syncOperations
            try pipeline.addHandler(ResponseSizeLimit())
            try pipeline.addHTTPClientHandlers()
            let promise = loop.makePromise(of: OTLPOutcome.self)
            try pipeline.addHandler(ResponseReader(encoding: settings.encoding, promise: promise))
            let timer = loop.scheduleTask(deadline: deadline) { channel.pipeline.fireErrorCaught(ResponseError.timedOut) }
            promise.futureResult.whenComplete { _ in timer.cancel() }
            channel.write(HTTPClientRequestPart.head(head), promise: nil)
            channel.write(HTTPClientRequestPart.body(.byteBuffer(body)), promise: nil)
            channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
            return promise.futureResult
        }
        return answered.flatMap { $0 }.recover { .retry(reason: "cannot connect: \(self.describe($0))", afterSeconds: nil) }
    }

    private static func head(_ settings: OTLPSettings, version: String, bodySize: Int) -> HTTPRequestHead {
        var headers = HTTPHeaders([("Host", settings.endpoint.authority), ("User-Agent", "goferbroke/\(version)")])
        for (name, value) in settings.headers { headers.replaceOrAdd(name: name, value: value) }
        // The settings cannot change how the body is framed or encoded.
        headers.remove(name: "Transfer-Encoding")
        headers.remove(name: "Content-Encoding")
        headers.replaceOrAdd(name: "Content-Type", value: settings.encoding.contentType)
        headers.replaceOrAdd(name: "Content-Length", value: "\(bodySize)")
        headers.replaceOrAdd(name: "Connection", value: "close")
        return HTTPRequestHead(version: .http1_1, method: .POST, uri: settings.endpoint.target, headers: headers)
    }

    private static func describe(_ error: any Error) -> String {
        if let error = error as? NIOConnectionError {
            return error.connectionErrors.first.map { self.describe($0.error) } ?? "the host name has no address"
        }
        if case ChannelError.connectTimeout = error { return "timed out" }
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)).lowercased() }
        return "\(error)"
    }

    /// The seconds that a Retry-After header asks for. It holds a number, or a date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
    static func retryAfter(_ text: String, now: Date = Date()) -> Int? {
        if let seconds = UInt64(text) { return Int(clamping: seconds) }
        let words = text.split { $0 == " " || $0 == ":" }
        let numbers = words.compactMap { UInt16($0) }.map { Int($0) }
        guard words.count == 8, numbers.count == 5, let month = HTTPDate.months.firstIndex(of: String(words[2])) else { return nil }
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = .gmt
        let parts = DateComponents(
            year: numbers[1],
            month: month + 1,
            day: numbers[0],
            hour: numbers[2],
            minute: numbers[3],
            second: numbers[4]
        )
        return calendar.date(from: parts).map { Int(max(0, $0.timeIntervalSince(now)).rounded(.up)) }
    }
}

private enum ResponseError: Error {
    case timedOut
    case tooLarge
}

/// Counts bytes before the HTTP parser, so that endless headers are bounded too.
private final class ResponseSizeLimit: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private var size = 0

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        self.size += self.unwrapInboundIn(data).readableBytes
        guard self.size <= OTLPRequest.responseSizeMax else { return context.fireErrorCaught(ResponseError.tooLarge) }
        context.fireChannelRead(data)
    }
}

private final class ResponseReader: ChannelInboundHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let encoding: OTLPEncoding
    private var promise: EventLoopPromise<OTLPOutcome>?
    private var isAccepted = false
    private var body: [UInt8] = []

    init(encoding: OTLPEncoding, promise: EventLoopPromise<OTLPOutcome>) {
        self.encoding = encoding
        self.promise = promise
    }

    /// The field `partial_success.rejected_spans` of the response, which has the encoding of the request.
    private var rejectedCount: Int? {
        guard self.encoding == .protobuf else {
            return (try? JSONDecoder().decode(ExportResponse.self, from: Data(self.body)))?.rejectedCount
        }
        guard let partial = Protobuf.content(ofField: 1, in: self.body[...]), var count = Protobuf.content(ofField: 1, in: partial)
        else { return nil }
        return Protobuf.takeVarint(&count).map { Int(truncatingIfNeeded: $0) }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch self.unwrapInboundIn(data) {
        case .head(let head):
            let reason = "HTTP status \(head.status.code)"
            switch head.status.code {
            case 200...299: self.isAccepted = true
            case 429, 502, 503, 504:
                let seconds = head.headers.first(name: "Retry-After").flatMap { OTLPRequest.retryAfter($0) }
                self.finish(.retry(reason: reason, afterSeconds: seconds), context)
            default: self.finish(.failed(reason: reason), context)
            }
        case .body(let buffer): self.body += buffer.readableBytesView
        case .end: self.finish(.accepted(rejectedCount: self.rejectedCount ?? 0), context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error as? ResponseError == .tooLarge {
            self.finish(.failed(reason: "the response is larger than \(OTLPRequest.responseSizeMax) bytes"), context)
        } else if let error = error as? HTTPParserError, error != .invalidEOFState {
            self.finish(.failed(reason: "the response is not HTTP/1.1; this may be the collector's gRPC port"), context)
        } else {
            self.lose(error is ResponseError ? "no response in time" : "the connection was lost", context)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.lose("the connection was lost", context)
    }

    private func lose(_ reason: String, _ context: ChannelHandlerContext) {
        // After a status of success, a retry would duplicate the spans.
        self.finish(self.isAccepted ? .accepted(rejectedCount: 0) : .retry(reason: reason, afterSeconds: nil), context)
    }

    private func finish(_ outcome: OTLPOutcome, _ context: ChannelHandlerContext) {
        guard let promise = self.promise.take() else { return }
        context.close(promise: nil)
        promise.succeed(outcome)
    }
}

private struct ExportResponse: Decodable {
    private enum Key: CodingKey {
        case partialSuccess
        case rejectedSpans
    }

    let rejectedCount: Int

    init(from decoder: any Decoder) throws {
        let partial = try decoder.container(keyedBy: Key.self).nestedContainer(keyedBy: Key.self, forKey: .partialSuccess)
        // A 64-bit number may be written as a string or as a number.
        let text = try? partial.decode(String.self, forKey: .rejectedSpans)
        self.rejectedCount = try text.flatMap { Int($0) } ?? partial.decode(Int.self, forKey: .rejectedSpans)
    }
}
