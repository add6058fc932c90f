// SPDX-License-Identifier: Apache-2.0
// When credentials expire.

/// The earliest date at which a part of a node's credentials must be replaced.
package struct Expiry {
    /// In RFC 3339 and UTC, which sorts as text.
    package let date: String
    /// `certificate`, `CA` or `list`.
    package let part: String
    package let hasPassed: Bool

    /// Of equal dates the first counts. An expired certificate comes before an older outdated list, because only it stops connections.
    package init?(certificate: String?, ca: String?, list: String? = nil, now: ClientTime) {
        let isExpired = [certificate, ca].contains { date in date.map { $0 < now.description } ?? false }
        let parts: [(String, String?)] = [("certificate", certificate), ("CA", ca), ("list", isExpired ? nil : list)]
        let dated = parts.compactMap { part, date in date.map { (part: part, date: $0) } }
        guard let first = dated.min(by: { $0.date < $1.date }) else { return nil }
        (self.date, self.part, self.hasPassed) = (first.date, first.part, first.date < now.description)
    }
}
