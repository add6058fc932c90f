// SPDX-License-Identifier: Apache-2.0
// Detects the problems of a node's TLS and client authentication.

internal import GoferBrokeConfiguration

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension GossipNode {
    /// Call this on the node's event queue. `date` is the wall clock, which certificates are judged by.
    func checkSecurity(_ status: SecurityStatus, at now: ContinuousClock.Instant, date: Date = Date()) {
        func note(_ kind: ProblemKind, subject: String = "", _ detail: String?) {
            if let detail {
                self.observeProblem(kind, subject: subject, detail: detail, at: now)
            } else {
                self.resolveProblem(kind, subject: subject)
            }
        }
        let exposures = status.exposures(isLoopback: self.listensOnLoopback, hasClientPort: self.clientPort != nil)
        for (kind, port) in [
            (ProblemKind.gossipNotEncrypted, self.port), (.clientPortOpen, self.clientPort), (.clientTokenNotEncrypted, self.clientPort),
        ] {
            let address = Endpoint(host: self.nodeConfiguration.host, port: port ?? 0)
            note(kind, exposures.contains(kind.code) ? "listening on \(address) with the TLS mode \(status.mode)" : nil)
        }
        note(.tlsReloadFailed, status.reloadError?.reason)
        note(.tlsFilesUnusable, self.securityState.withLock { $0.unusable?.reason })
        let validities = [
            ("this node's certificate", status.certificate?.validity), ("the CA certificate", status.certificate?.caValidity),
        ]
        for (subject, validity) in validities {
            var (expiring, expired): (String?, String?)
            if let validity {
                let left = validity.upperBound.timeIntervalSince(date)
                if left < 0 {
                    expired = "\(subject) expired at \(ClientTime(validity.upperBound))"
                } else if left < validity.upperBound.timeIntervalSince(validity.lowerBound) / 5 {
                    expiring = "\(subject) expires at \(ClientTime(validity.upperBound))"
                }
            }
            note(.certificateExpiring, subject: subject, expiring)
            note(.certificateExpired, subject: subject, expired)
        }
        let lists = status.revocations
        note(.revocationListUnmatched, lists.listCount == 0 && lists.unknownCount > 0 ? "lists of other CAs: \(lists.unknownCount)" : nil)
        note(.revocationListOutdated, status.overdueUpdate(at: date).map { "its next update was due at \(ClientTime($0))" })
    }
}

extension SecurityStatus {
    /// The date at which a revocation list should have been replaced, if that is overdue.
    ///
    /// Many CAs issue the next list only when it is due. So there is no warning before that date, and the new list has a tenth of
    /// the period, at most an hour, to arrive.
    fileprivate func overdueUpdate(at date: Date) -> Date? {
        guard let due = self.revocations.nextUpdate else { return nil }
        // The lists of `gofer cert` end with their CA, whose expiry is a problem of its own.
        guard due != self.certificate?.caValidity?.upperBound else { return nil }
        let period = max(due.timeIntervalSince(self.revocations.thisUpdate ?? due), 0)
        return date.timeIntervalSince(due) > min(period / 10, 3_600) ? due : nil
    }

    /// The problems of ports that other machines can reach.
    func exposures(isLoopback: Bool, hasClientPort: Bool) -> [Problem.Code] {
        guard !isLoopback else { return [] }
        var codes: [Problem.Code] = self.mode == .require ? [] : [.gossipNotEncrypted]
        if hasClientPort, self.clientAccess == .open { codes.append(.clientPortOpen) }
        if hasClientPort, self.clientAccess == .plainToken { codes.append(.clientTokenNotEncrypted) }
        return codes
    }
}
