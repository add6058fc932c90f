// SPDX-License-Identifier: Apache-2.0
// Detects a node's problems and logs when they begin and end.

internal import GoferBrokeConfiguration
internal import Logging

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension GossipNode {
    /// The conditions that an operator should fix, oldest first. The list is empty for a healthy node.
    ///
    /// The node checks once a second, and logs each problem once when it begins and once when it ends. The list holds at most
    /// 8 problems with the same code. After the node has stopped, the list keeps its last contents.
    public var problems: [Problem] {
        self.problemList.withLock { $0.current }
    }

    /// Records that a condition holds. Call this on the node's event queue, so that the log lines stay in order.
    func observeProblem(_ kind: ProblemKind, subject: String = "", detail: String, at now: ContinuousClock.Instant = .now) {
        assert(ProblemKind.all.contains { $0.code == kind.code }, "\(kind.code) is missing from ProblemKind.all")
        self.record(kind, subject: subject, detail: detail, at: now)
    }

    /// Records a problem of the application. Any thread may call this.
    func observeReportedProblem(_ kind: ProblemKind, detail: String) {
        let reported = self.problems.map(\.code).filter { code in !ProblemKind.all.contains { $0.code == code } }
        guard reported.count < 64 || reported.contains(kind.code) else { return }
        self.record(kind, subject: "", detail: detail, at: .now)
    }

    private func record(_ kind: ProblemKind, subject: String, detail: String, at now: ContinuousClock.Instant) {
        let date = Date()
        guard self.problemList.withLock({ $0.observe(kind, subject: subject, detail: detail, at: now, date: date) }) != nil else { return }
        self.logger.log(
            level: kind.severity == .error ? .error : .warning,
            "\(kind.message)",
            metadata: ["problem": "\(kind.code)", "detail": "\(detail)", "advice": "\(kind.advice)"]
        )
    }

    /// Records that a condition no longer holds. Call this on the node's event queue.
    func resolveProblem(_ kind: ProblemKind, subject: String = "") {
        self.logEnd(of: self.problemList.withLock { $0.resolve(kind, subject: subject) })
    }

    private func logEnd(of problems: [Problem]) {
        for problem in problems {
            self.logger.notice("problem ended", metadata: ["problem": "\(problem.code)", "was": "\(problem.summary)"])
        }
    }

    // MARK: Conditions

    /// Checks the conditions that no event reports.
    func checkProblems(load: GossipLoad, at now: ContinuousClock.Instant) {
        self.checkJoining(at: now)
        self.checkStorage(self.handle.storageError(), at: now)
        if load.isPacing, load.pendingCount > 0 {
            let detail =
                "\(load.pendingCount) changes are waiting; \(UInt64(exactly: load.admittedRate.rounded()) ?? 0) are sent each second"
            self.observeProblem(.sustainedPacing, detail: detail, at: now)
        }
        self.logEnd(of: self.problemList.withLock { $0.expire(at: now) })
    }

    private func checkJoining(at now: ContinuousClock.Instant) {
        let detail = self.state.withLock { state -> String? in
            guard state.isStarted, !state.isJoined else { return nil }
            return state.lastSeedFailure.map { "last attempt: \($0)" } ?? "no attempt has finished yet"
        }
        if let detail {
            let codes = self.state.withLock { Set($0.seedsComplainedAbout.values) }
            let kind: ProblemKind =
                codes.contains(.networkMismatch)
                ? .joinRefusedForNetwork : codes.contains(.connectedToSelf) ? .seedLeadsBack : .noSeedAnswers
            self.observeProblem(kind, detail: detail, at: now)
        }
    }

    /// Reports `too_few_members` until the core is synced. The node is held only for a moment, so that it can be deallocated.
    static func watchMinimumMembers(of weakNode: WeakNode) async {
        while await weakNode.node?.checkMinimumMembers() == true {
            guard (try? await Task.sleep(for: .seconds(1))) != nil else { return }
        }
    }

    /// Returns whether the node is still not synced.
    private func checkMinimumMembers() async -> Bool {
        let isSynced: Bool
        do {
            try await self.waitUntilSynced(timeout: .milliseconds(1))
            isSynced = true
        } catch {
            guard error.code != .closed else { return false }
            isSynced = false
        }
        let (alive, minimum) = (Int(self.handle.statistics().membersAlive), self.nodeConfiguration.minimumMembers)
        let isWaiting = !isSynced && self.isJoined && alive < minimum
        self.updateProblem(.tooFewMembers, detail: isWaiting ? "\(alive) of \(minimum) members are alive" : nil, at: .now)
        return !isSynced
    }

    /// `error` is the result of the latest write to the data directory.
    func checkStorage(_ error: GoferBrokeError?, at now: ContinuousClock.Instant) {
        // A closed node reports no error, which does not mean that its writes succeeded.
        guard error != nil || !self.hasStopped else { return }
        for (kind, isFull) in [(ProblemKind.dataDirectoryFull, true), (.dataDirectoryUnwritable, false)] {
            if let error, (error.code == .diskFull) == isFull {
                self.observeProblem(kind, detail: error.reason, at: now)
            } else {
                self.resolveProblem(kind)
            }
        }
    }

    /// Handles the core's limit event, which also carries I/O errors.
    func onLimit(_ error: GoferBrokeError, participant: String?) {
        var metadata: Logger.Metadata = ["error": "\(error)"]
        metadata["participant"] = participant.map { "\($0)" }
        switch error.code {
        case .dataDirectory, .diskFull:
            if let failure = self.handle.storageError() {
                self.checkStorage(failure, at: .now)
            } else {
                self.logger.warning("data directory error", metadata: metadata)
            }
        case .inputOutput, .permissionDenied: self.logger.warning("I/O error", metadata: metadata)
        default:
            self.logger.debug("refused because of a limit", metadata: metadata)
            let detail = participant.map { "member \($0): \(error.reason)" } ?? error.reason
            self.observeProblem(.limitReached, subject: error.code.description, detail: detail)
        }
    }
}
