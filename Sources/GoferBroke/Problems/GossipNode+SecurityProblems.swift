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
    }
}

extension SecurityStatus {
    /// The problems of ports that other machines can reach.
    func exposures(isLoopback: Bool, hasClientPort: Bool) -> [Problem.Code] {
        guard !isLoopback else { return [] }
        var codes: [Problem.Code] = self.mode == .require ? [] : [.gossipNotEncrypted]
        if hasClientPort, self.clientAccess == .open { codes.append(.clientPortOpen) }
        if hasClientPort, self.clientAccess == .plainToken { codes.append(.clientTokenNotEncrypted) }
        return codes
    }
}
