// SPDX-License-Identifier: Apache-2.0
// /healthz and /readyz.

internal import GoferBroke
internal import NIOHTTP1

final class Health: Sendable {
    private let node: GossipNode
    private let isSynced = Mutex(false)

    init(node: GossipNode) {
        self.node = node
    }

    var liveness: HTTPResponse {
        self.node.isResponsive ? HTTPResponse(.ok, line: "ok") : HTTPResponse(.serviceUnavailable, line: "the event loop does not respond")
    }

    var readiness: HTTPResponse {
        guard self.node.isServing else {
            return HTTPResponse(.serviceUnavailable, line: self.node.isJoined ? "leaving the cluster" : "not joined to a cluster")
        }
        guard self.isSynced.withLock({ $0 }) else { return HTTPResponse(.serviceUnavailable, line: "not synced with the cluster yet") }
        return HTTPResponse(.ok, line: "ok")
    }

    /// Returns when the node has synced, or the task is cancelled.
    func watchSync() async {
        while (try? await self.node.waitUntilSynced()) == nil {
            guard (try? await Task.sleep(for: .milliseconds(250))) != nil else { return }
        }
        self.isSynced.withLock { $0 = true }
    }
}
