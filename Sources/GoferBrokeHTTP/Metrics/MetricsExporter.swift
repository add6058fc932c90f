// SPDX-License-Identifier: Apache-2.0
// Serves /metrics with the text that the core writes.

internal import Dispatch
internal import GoferBroke
internal import NIOHTTP1

/// Reads a node's metrics when they are scraped. It does nothing between scrapes.
///
/// A read can block for a second, so it runs outside the cooperative thread pool. Scrapes that overlap share one read, so a hung disk or
/// event loop holds one thread here.
final class MetricsExporter: Sendable {
    private let read: @Sendable () -> HTTPResponse
    private let queue = DispatchQueue(label: "goferbroke.metrics")
    private let waiters = Mutex<[CheckedContinuation<HTTPResponse, Never>]>([])

    init(read: @escaping @Sendable () -> HTTPResponse) {
        self.read = read
    }

    convenience init(node: GossipNode) {
        self.init {
            do {
                return HTTPResponse(contentType: GossipNode.metricsContentType, body: try node.metricsText())
            } catch {
                return HTTPResponse(.serviceUnavailable, line: "\(error)")
            }
        }
    }

    var waiterCount: Int { self.waiters.withLock { $0.count } }

    func response() async -> HTTPResponse {
        await withCheckedContinuation { continuation in
            let isFirst = self.waiters.withLock { waiters in
                waiters.append(continuation)
                return waiters.count == 1
            }
            if isFirst { self.queue.async { self.finish(with: self.read()) } }
        }
    }

    private func finish(with response: HTTPResponse) {
        let waiters = self.waiters.withLock { waiters in
            defer { waiters = [] }
            return waiters
        }
        for waiter in waiters {
            waiter.resume(returning: response)
        }
    }
}
