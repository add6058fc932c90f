// SPDX-License-Identifier: Apache-2.0
// One POST to a collector, and what its answer means.

internal import NIOCore
internal import NIOHTTP1

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

enum OTLPOutcome: Sendable {
    /// A partial success has rejected spans. They must not be sent again.
    case accepted(rejectedCount: Int)
    case retry(reason: String, afterSeconds: Int?)
    case failed(reason: String)
}

enum OTLPRequest {
    /// Call it on `loop`. The future succeeds within the settings' timeout, and never fails.
    /// No outcome quotes the response, which may repeat our headers.
    static func post(_ body: ByteBuffer, settings: OTLPSettings, on loop: any EventLoop) -> EventLoopFuture<OTLPOutcome> {
        let timeout = Duration.milliseconds(settings.timeoutMilliseconds)
        let client = HTTPClient(host: settings.endpoint.host, port: settings.endpoint.port, timeout: timeout)
        return ClientExchange(client: client, loop: loop).send(self.head(settings, bodySize: body.readableBytes), body: body).map {
            switch $0 {
            case .success(let response): self.outcome(of: response, encoding: settings.encoding)
            case .failure(let failure): self.outcome(of: failure)
            }
        }
    }

    private static func head(_ settings: OTLPSettings, bodySize: Int) -> HTTPRequestHead {
        var headers = HTTPClient.headers(authority: settings.endpoint.authority)
        for (name, value) in settings.headers { headers.replaceOrAdd(name: name, value: value) }
        // The settings cannot change how the body is framed or encoded.
        headers.remove(name: "Transfer-Encoding")
        headers.remove(name: "Content-Encoding")
        headers.replaceOrAdd(name: "Content-Type", value: settings.encoding.contentType)
        headers.replaceOrAdd(name: "Content-Length", value: "\(bodySize)")
        headers.replaceOrAdd(name: "Connection", value: "close")
        return HTTPRequestHead(version: .http1_1, method: .POST, uri: settings.endpoint.target, headers: headers)
    }

    private static func outcome(of response: HTTPClient.Response, encoding: OTLPEncoding) -> OTLPOutcome {
        let reason = "HTTP status \(response.status)"
        switch response.status {
        case 200...299:
            guard let interruption = response.interruption else {
                return .accepted(rejectedCount: self.rejectedCount(in: response.body, encoding: encoding) ?? 0)
            }
            // After a status of success, a retry would duplicate the spans.
            return [.tooLarge, .notHTTP].contains(interruption) ? self.outcome(of: interruption) : .accepted(rejectedCount: 0)
        case 429, 502, 503, 504: return .retry(reason: reason, afterSeconds: response.header("Retry-After").flatMap { self.retryAfter($0) })
        default: return .failed(reason: reason)
        }
    }

    private static func outcome(of failure: HTTPClient.Failure) -> OTLPOutcome {
        switch failure {
        case .cannotConnect(let reason), .shortage(let reason), .tls(let reason):
            .retry(reason: "cannot connect: \(reason)", afterSeconds: nil)
        case .connectTimedOut: .retry(reason: "cannot connect: timed out", afterSeconds: nil)
        case .refused: .retry(reason: "cannot connect: connection refused", afterSeconds: nil)
        case .addressNotAllowed: .failed(reason: "the address is not allowed")
        case .timedOut: .retry(reason: "no response in time", afterSeconds: nil)
        case .connectionLost, .cancelled: .retry(reason: "the connection was lost", afterSeconds: nil)
        case .notHTTP: .failed(reason: "the response is not HTTP/1.1; this may be the collector's gRPC port")
        case .tooLarge: .failed(reason: "the response is larger than \(HTTPClient.responseSizeMax) bytes")
        }
    }

    /// The field `partial_success.rejected_spans` of the response, which has the encoding of the request.
    private static func rejectedCount(in body: [UInt8], encoding: OTLPEncoding) -> Int? {
        guard encoding == .protobuf else { return (try? JSONDecoder().decode(ExportResponse.self, from: Data(body)))?.rejectedCount }
        guard let partial = Protobuf.content(ofField: 1, in: body[...]), var count = Protobuf.content(ofField: 1, in: partial)
        else { return nil }
        return Protobuf.takeVarint(&count).map { Int(truncatingIfNeeded: $0) }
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
