// SPDX-License-Identifier: Apache-2.0
// The HTTP client of the span exporter and of health checks: one request on a connection of its own.

internal import GoferBroke
internal import NIOCore
internal import NIOHTTP1
internal import NIOPosix

/// Sends requests to one host and port. It uses no proxy and follows no redirect.
package struct HTTPClient: Sendable {
    /// Why an exchange ended early.
    package enum Failure: Error, Sendable, Equatable {
        /// No connection was made. The reason is a fragment, such as "connection refused".
        case cannotConnect(String)
        /// The TLS handshake or a TLS record failed, with the reason.
        case tls(String)
        /// The connection was made, but the response did not arrive in time.
        case timedOut
        case connectionLost
        case notHTTP
        /// The response has more than ``HTTPClient/responseSizeMax`` bytes.
        case tooLarge
        case cancelled
    }

    /// A response whose head has arrived.
    package struct Response: Sendable {
        let head: HTTPResponseHead
        /// The body, or as much of it as arrived.
        package var body: [UInt8] = []
        /// Why the body is incomplete. Nil if it is complete.
        package var interruption: Failure?

        package var status: UInt { self.head.status.code }

        /// The first value of a header, whose name is compared without case.
        package func header(_ name: String) -> String? { self.head.headers.first(name: name) }
    }

    /// For the head and the body together, in bytes.
    package static let responseSizeMax = 64 * 1024
    /// How long the body may take after the head. Callers mainly need the status, so a stream must not keep them waiting.
    static let bodyTimeout = TimeAmount.seconds(1)

    /// The one thread of all `async` calls. The first call starts it.
    private static let sharedGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    let host: String
    let port: Int
    let tls: ClientTLS?
    let timeout: Duration

    /// - Parameters:
    ///   - host: A name, or an IP address without brackets.
    ///   - port: The TCP port.
    ///   - tls: Nil for plain HTTP.
    ///   - timeout: Bounds a whole exchange, from the name lookup to the end of the body.
    package init(host: String, port: Int, tls: ClientTLS? = nil, timeout: Duration) {
        (self.host, self.port, self.tls, self.timeout) = (host, port, tls, timeout)
    }

    /// Gets `target`, which is a path with an optional query. Returns within the timeout, and at once if the task is cancelled.
    ///
    /// Any response with a status line counts. Of its headers, only `Location` is kept.
    package func get(_ target: String) async -> Result<Response, Failure> {
        let name = self.host.contains(":") ? "[\(self.host.prefix { $0 != "%" })]" : self.host
        let authority = self.port == (self.tls == nil ? 80 : 443) ? name : "\(name):\(self.port)"
        var headers = Self.headers(authority: authority)
        headers.add(contentsOf: [("Accept", "*/*"), ("Connection", "close")])
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: Self.encoded(target), headers: headers)
        return await self.run { $0.send(head, body: nil, isLenient: true) }
    }

    /// Opens a TCP connection and closes it again. Returns within the timeout, and at once if the task is cancelled.
    package func connect() async -> Result<Void, Failure> {
        await self.run { $0.connectAndClose() }
    }

    /// The headers that every request starts with.
    static func headers(authority: String) -> HTTPHeaders {
        HTTPHeaders([("Host", authority), ("User-Agent", "goferbroke/\(CoreVersion.text)")])
    }

    /// Percent-encodes the bytes that RFC 3986 does not allow, because NIO would not send the request.
    private static func encoded(_ target: String) -> String {
        target.utf8.map { byte -> String in
            if (0x21...0x7E).contains(byte), !#""<>\^`{|}"#.utf8.contains(byte) { return String(UnicodeScalar(byte)) }
            return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }

    private func run<Value: Sendable>(_ start: @escaping @Sendable (ClientExchange) -> EventLoopFuture<Result<Value, Failure>>) async
        -> Result<Value, Failure>
    {
        guard !Task.isCancelled else { return .failure(.cancelled) }
        let loop = Self.sharedGroup.next()
        let exchange = ClientExchange(client: self, loop: loop)
        let result = loop.flatSubmit { start(exchange) }
        return await withTaskCancellationHandler {
            (try? await result.get()) ?? .failure(.cancelled)
        } onCancel: {
            loop.execute { exchange.finish(.cancelled) }
        }
    }
}
