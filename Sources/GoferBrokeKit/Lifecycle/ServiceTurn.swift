// SPDX-License-Identifier: Apache-2.0
// How a part of the Kit runs in a ServiceGroup.

internal import GoferBroke
internal import ServiceLifecycle

/// A `ServiceGroup` shuts its services down one by one, and fails if one ends before its turn. So a part that is listed before its
/// node has to outlast that node. Outside a group no turn will come.
enum ServiceTurn {
    /// In a group, waits for the graceful shutdown of the calling service, or for its cancellation.
    static func wait() async {
        guard GracefulShutdown.isInGroup else { return }
        await GracefulShutdown.wait()
    }

    /// The body of a part's `run()`. At a graceful shutdown it calls `finish`. Outside a group it also ends with the node.
    static func run(on runtime: any NodeRuntime, finish: () async -> Void) async {
        let nodeStopped = NodeSignal()
        // The node cancels this task when it stops.
        let watcher = runtime.spawn {
            _ = await NodeSignal().wait()
            nodeStopped.raise()
        }
        defer { watcher.cancel() }
        await GracefulShutdown.wait(or: nodeStopped)
        if Task.isShuttingDownGracefully, !Task.isCancelled, !watcher.isCancelled { await finish() }
        await Self.wait()
    }
}
