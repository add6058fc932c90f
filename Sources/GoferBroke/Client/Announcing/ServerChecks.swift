// SPDX-License-Identifier: Apache-2.0
// The checks of an announced server. The node runs them if it can, and otherwise the server's own process.

internal import Logging

final class ServerChecks: Sendable {
    enum Runner {
        case node
        case thisProcess
    }

    let all: [AnnouncedCheck]
    private let runner: Observed<Runner>
    private let logger: Logger

    init(_ all: [AnnouncedCheck], runner: Runner, logger: Logger) {
        self.all = all
        self.runner = Observed(runner)
        self.logger = logger
    }

    var areRunByNode: Bool { self.runner.read { $0 == .node } }

    /// They never go back to a node, because the last report would then stay for good.
    func takeOver(because cause: String) {
        guard self.runner.update({ exchange(&$0, with: .thisProcess) }) == .node else { return }
        self.logger.warning("the node does not check the server, so this process does", metadata: ["cause": "\(cause)"])
    }

    /// Reports each change of the server's health once the node does not check it. Returns when the task is cancelled.
    func run(on server: LocalServer, for announcement: Announcement) async {
        guard await self.runner.wait(until: { $0 == .thisProcess }) != nil else { return }
        let failures = Observed([AnnouncedCheck: String]())
        await withDiscardingTaskGroup { group in
            for check in self.all {
                group.addTask { await Self.repeatedlyRun(check, on: server, failures: failures) }
            }
            await self.reportChanges(in: failures, to: announcement)
        }
    }

    private static func repeatedlyRun(_ check: AnnouncedCheck, on server: LocalServer, failures: Observed<[AnnouncedCheck: String]>) async {
        var streak = CheckStreak(failures: AnnouncedCheck.failures, successes: 1)
        while !Task.isCancelled {
            let next = ContinuousClock.now + check.interval
            switch await server.run(check) {
            case .passed: if streak.add(.healthy) { failures.update { $0[check] = nil } }
            case .failed(let cause): if streak.add(.failing) { failures.update { $0[check] = cause } }
            case .unknown: break
            }
            try? await Task.sleep(until: next, clock: .continuous)
        }
    }

    private func reportChanges(in failures: Observed<[AnnouncedCheck: String]>, to announcement: Announcement) async {
        // Nil after an error, when the node may have either state.
        var isReportedHealthy: Bool? = true
        while let current = await failures.wait(until: { $0.isEmpty != isReportedHealthy }) {
            do {
                try await announcement.report(current.isEmpty ? .healthy : .failing, output: current.values.min() ?? "")
                isReportedHealthy = current.isEmpty
            } catch {
                if isReportedHealthy != nil, !Task.isCancelled {
                    self.logger.warning("cannot report the server's health; trying again", metadata: ["error": "\(error)"])
                }
                isReportedHealthy = nil
                try? await Task.sleep(for: .seconds(1))
            }
        }
    }
}
