// SPDX-License-Identifier: Apache-2.0
// Sends the requests of a batch, and carries out its --wait and --sync.

internal import GoferBroke

/// Each line gets its own receipt, because a member can receive writes in any order. One write to disk serves many lines.
struct BatchSender {
    private struct Answer: Decodable {
        var receipt: ReceiptAnswer
    }

    let session: NodeSession
    /// The fields that the next lines must have, as JSON text.
    private(set) var options: [String: String] = [:]
    private let wait: ClientWait?
    private var syncRequest: ClientRequestMessage?
    /// For all lines so far.
    private var receipt: ReceiptAnswer?

    /// Connects. With `--sync`, it throws if the node cannot store changes.
    init(_ verb: ClientVerb, change: ChangeOptions, client: ClientOptions) throws(CommandFailure) {
        let wait = try ChangeOptions.members(change.wait)
        var call = ClientRequestMessage(verb)
        self.wait = wait
        self.session = try wait == nil ? client.session(defaultTimeout: .seconds(30)) : client.session(forCall: &call, margin: .seconds(30))
        if let timeout = call.timeoutMilliseconds { self.options = ["wait": #""all""#, "timeout_ms": "\(timeout)"] }
        if case .count(let count)? = wait { self.options["wait"] = "\(count)" }
        guard change.sync else { return }
        let request = ClientRequestMessage(verb.isShared ? .sharedSync : .sync)
        do {
            _ = try self.session.ask(request, [String: Bool].self)
            self.syncRequest = request
        } catch {
            guard error.failure.code == .unknownVerb else {
                throw CommandFailure(error.status, error.failure.code, "nothing was changed: \(error.failure.message)")
            }
            // A node of release 0.3 or earlier must store each line by itself, which is slower.
            self.options["sync"] = "true"
        }
    }

    /// Returns the answers in the order of the requests. An answer may be a refusal.
    mutating func send(_ requests: [[UInt8]]) throws(CommandFailure) -> [[UInt8]] {
        let answers = try self.session.askAll(requests)
        if let syncRequest { _ = try self.session.ask(syncRequest, [String: Bool].self) }
        guard self.options["wait"] != nil else { return answers }
        for payload in answers where NodeSession.refusal(in: payload) == nil {
            let answer: Answer = try NodeSession.decode(payload)
            self.receipt = answer.receipt.combined(with: self.receipt)
        }
        // A node that cannot join or catch up answers with an error instead of a receipt.
        let hasTimedOut = answers.contains { NodeSession.refusal(in: $0)?.code == ClientFailure.Code.timedOut }
        if hasTimedOut || self.receipt?.complete == false {
            // The batch has failed already, and a silent member would cost the whole timeout again and again.
            self.options["wait"] = nil
            self.options["timeout_ms"] = nil
        }
        return answers
    }

    /// The members that have all lines, as text. It is empty without `--wait`.
    var confirmation: String {
        guard let wait, let receipt else { return "" }
        return ReceiptText.lines(ofMany: receipt, wait: wait)
    }

    /// Why `--wait` has failed, if it has.
    var shortfall: String? {
        guard let wait, let receipt, !receipt.complete else { return nil }
        return ReceiptText.shortfall(ofMany: receipt, wait: wait)
    }
}
