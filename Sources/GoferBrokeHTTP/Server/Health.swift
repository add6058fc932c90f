// SPDX-License-Identifier: Apache-2.0
// /healthz and /readyz.

internal import GoferBroke
internal import NIOHTTP1

final class Health: Sendable {
    private let node: GossipNode
    /// Why the node is not synced; nil once it is.
    private let obstacle = Mutex<String?>("not synced with the cluster yet")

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
        if let obstacle = self.obstacle.withLock({ $0 }) { return HTTPResponse(.serviceUnavailable, line: obstacle) }
        return HTTPResponse(.ok, line: "ok")
    }

    func awaitedReadiness() async -> HTTPResponse {
        if await self.node.waitForFormerMembers() { self.obstacle.withLock { $0 = nil } }
        return self.readiness
    }

    /// Returns when the node has synced, or the task is cancelled.
    func watchSync() async {
        while true {
            do {
                try await self.node.waitForSync(timeout: .seconds(1))
                return self.obstacle.withLock { $0 = nil }
            } catch  where error.code == .timedOut {
                self.obstacle.withLock { $0 = "not synced with the cluster yet: \(error.reason)" }
            } catch {
                guard (try? await Task.sleep(for: .milliseconds(250))) != nil else { return }
            }
        }
    }
}
