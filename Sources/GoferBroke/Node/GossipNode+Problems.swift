// SPDX-License-Identifier: Apache-2.0
// Lists and logs a node's problems. The core decides when they begin and end (csrc/monitor/problems).

internal import Logging

extension GossipNode {
    /// The conditions that an operator should fix, oldest first. The list is empty for a healthy node.
    ///
    /// The node logs each problem once when it begins and once when it ends. The list holds at most 8 problems with the same code.
    /// After the node has stopped, the list keeps its last contents.
    public var problems: [Problem] {
        self.handle.problems
    }

    /// Records a condition with one of the core's codes, or ends it if `detail` is nil. `subject` distinguishes problems with one code.
    package func setProblem(_ code: Problem.Code, subject: String = "", detail: String?) {
        self.handle.setProblem(code, subject: subject, detail: detail)
    }

    /// Logs the core's limit event, which also carries I/O errors.
    func onLimit(_ error: GoferBrokeError, participant: String?) {
        var metadata: Logger.Metadata = ["error": "\(error)"]
        metadata["participant"] = participant.map { "\($0)" }
        switch error.code {
        case .dataDirectory, .diskFull:
            // A failure that lasts is logged as a problem.
            if self.handle.storageError() == nil { self.logger.warning("data directory error", metadata: metadata) }
        case .inputOutput, .permissionDenied: self.logger.warning("I/O error", metadata: metadata)
        default: self.logger.debug("refused because of a limit", metadata: metadata)
        }
    }
}

extension ProblemChange {
    func log(to logger: Logger) {
        if self.hasEnded {
            logger.notice("problem ended", metadata: ["problem": "\(self.kind.code)", "was": "\(self.kind.summary(detail: self.detail))"])
        } else {
            logger.log(
                level: self.kind.severity == .error ? .error : .warning,
                "\(self.kind.message)",
                metadata: ["problem": "\(self.kind.code)", "detail": "\(self.detail)", "advice": "\(self.kind.advice)"]
            )
        }
    }
}
