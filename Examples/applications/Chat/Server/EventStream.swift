// SPDX-License-Identifier: Apache-2.0
// Server-sent events for Hummingbird. Nothing here is about the cluster.

import Foundation
import Hummingbird
import NIOCore
import ServiceLifecycle

/// A request context that can close its connection, which also ends a write to a browser that has stopped reading.
struct ConnectionContext: RequestContext {
    var coreContext: CoreRequestContextStorage
    private let channel: any Channel

    init(source: ApplicationRequestContextSource) {
        self.coreContext = CoreRequestContextStorage(source: source)
        self.channel = source.channel
    }

    /// Sends each event of `produce` as JSON. `produce` is cancelled when the browser disconnects, when the browser is 1,024 events
    /// behind, and at a graceful shutdown.
    func eventStream<Event: Encodable & Sendable>(
        for request: Request,
        produce: @escaping @Sendable (_ send: @escaping @Sendable (Event) throws -> Void) async throws -> Void
    ) -> Response {
        let body = ResponseBody { writer in
            let (lines, queue) = AsyncStream.makeStream(of: String.self, bufferingPolicy: .bufferingOldest(1_024))
            @Sendable func enqueue(_ line: String) {
                if case .dropped = queue.yield(line) { self.close() }
            }
            try await request.body.consumeWithCancellationOnInboundClose { _ in
                try await withThrowingTaskGroup { group in
                    defer { group.cancelAll() }
                    group.addTask {
                        defer { queue.finish() }
                        do {
                            try await produce { enqueue("data: \(String(decoding: try JSONEncoder().encode($0), as: UTF8.self))\n\n") }
                        } catch  where !Task.isCancelled {
                            self.logger.warning("an event stream failed", metadata: ["error": "\(error)"])
                        }
                    }
                    group.addTask {
                        // Only a write finds out that a browser has vanished without closing its connection.
                        while true {
                            try await Task.sleep(for: .seconds(15))
                            enqueue(":\n\n")
                        }
                    }
                    group.addTask {
                        try await gracefulShutdown()
                        self.close()
                    }
                    for await line in lines {
                        try await writer.write(ByteBuffer(string: line))
                    }
                }
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: [.contentType: "text/event-stream", .cacheControl: "no-store"], body: body)
    }

    private func close() {
        self.channel.close(promise: nil)
    }
}
