// SPDX-License-Identifier: Apache-2.0
// Collects the answers to the verbs `survey` and `trace`.

internal import GoferBroke
internal import GoferBrokeAgent

/// The elements of one `survey` or `trace` stream.
struct Survey {
    var reports: [NodeReport] = []
    var hops: [TraceHop] = []
    /// Members that should have answered and did not.
    var failures: [NoReplyAnswer] = []
    /// Members whose software cannot answer: release 0.1, and C, Go or Python nodes of release 0.2. That is not a fault.
    var unsupported: [NoReplyAnswer] = []

    /// After a survey with a check: the number of members that reported, and were not in the sample of the second round.
    var unsampledCount: Int {
        let failed = Set((self.failures + self.unsupported).map(\.node))
        return self.reports.count { $0.check == nil && !failed.contains($0.node) }
    }

    /// Connects and reads the whole stream. `command` is named in the error if the node is too old.
    static func take(
        _ request: some TimedRequest,
        command: String,
        client: ClientOptions
    ) throws(CommandFailure) -> (survey: Survey, session: NodeSession) {
        var message = request
        let check = (request as? Requests.Survey)?.check == true
        // A check has two rounds, and no element may come before the second one ends.
        let margin = check ? try client.patience(.seconds(10)) + .seconds(10) : .seconds(5)
        let session = try client.session(forCall: &message, margin: margin)
        var survey = Survey()
        do throws(CommandFailure) {
            try session.readAll(message) { payload throws(CommandFailure) in
                let word: EventWord = try NodeSession.decode(payload)
                if word.event == "report" { survey.reports.append(try NodeSession.decode(payload)) }
                if word.event == "hop" { survey.hops.append(try NodeSession.decode(payload)) }
                if word.event == "failed" { survey.add(try NodeSession.decode(payload)) }
            }
        } catch {
            throw error.failure.code == .unknownVerb ? NodeSession.oldRelease(session.node, lacks: command, code: .unknownVerb) : error
        }
        survey.reports.sort { $0.node < $1.node }
        survey.failures.sort { $0.node < $1.node }
        survey.unsupported.sort { $0.node < $1.node }
        return (survey, session)
    }

    mutating func add(_ failure: NoReplyAnswer) {
        if ["peer_too_old", "no_handler"].contains(failure.code) {
            self.unsupported.append(failure)
        } else {
            self.failures.append(failure)
        }
    }
}

/// Wording that the commands of this folder share.
enum SurveyText {
    /// The first few names. They are not yet safe for a terminal.
    static func names(_ names: [String], limit: Int = 8) -> String {
        names.prefix(limit).joined(separator: ", ") + (names.count > limit ? " and \(names.count - limit) more" : "")
    }

    /// Members with the reason why each gave no answer.
    static func reasons(_ failures: [NoReplyAnswer]) -> String {
        self.names(failures.map { "\($0.node) (\(self.reason($0.code)))" })
    }

    private static func reason(_ code: String) -> String {
        code == "no_handler" ? "cannot report" : ReceiptText.reason(code)
    }

    static func count(_ count: Int, _ noun: String) -> String {
        "\(count) \(noun)\(count == 1 ? "" : "s")"
    }

    /// Microseconds as milliseconds with two decimals, or a dash.
    static func milliseconds(_ microseconds: Int64?) -> String {
        guard let microseconds, microseconds >= 0 else { return "-" }
        let hundredths = microseconds / 10 % 100
        return "\(microseconds / 1_000).\(hundredths < 10 ? "0" : "")\(hundredths) ms"
    }

    /// Makes the text safe and wraps it.
    static func paragraph(_ text: String, indent: String = "", for terminal: Terminal) -> String {
        guard let width = terminal.width else { return indent + text.shown() + "\n" }
        return text.shown().wrapped(to: max(width - indent.count, 20)).map { indent + $0 + "\n" }.joined()
    }
}
