// SPDX-License-Identifier: Apache-2.0
// Wakes the readers of the services that have changed.

/// The subscriptions of one process to its catalog. A change wakes only those that it concerns.
package final class ServiceWatches: Sendable {
    /// What a reader must list again.
    package enum Change: Sendable {
        /// Comes first, and after too many changes.
        case all
        case services(Set<String>)
    }

    fileprivate struct Pending: MailboxContent {
        private static let countMax = 1_024

        var isAll = true
        var isWoken = false
        var names: Set<String> = []

        var isEmpty: Bool { !self.isAll && !self.isWoken && self.names.isEmpty }

        mutating func add(_ name: String?) {
            if let name, self.names.count < Self.countMax { self.names.insert(name) } else { self.isAll = true }
        }

        mutating func take() -> Change? {
            defer { self = Pending(isAll: false) }
            return self.isEmpty ? nil : self.isAll ? .all : .services(self.names)
        }
    }

    /// One subscription, which lasts until it is released.
    package final class Feed: Sendable {
        private let mailbox: Mailbox<Pending>
        private let cancel: @Sendable () -> Void

        fileprivate init(_ mailbox: Mailbox<Pending>, cancel: @escaping @Sendable () -> Void) {
            (self.mailbox, self.cancel) = (mailbox, cancel)
        }

        deinit { self.cancel() }

        /// Nil when the node has stopped or the task is cancelled.
        package func next() async -> Change? { await self.mailbox.next() }

        /// Makes ``next()`` return, with no service if none has changed.
        func wake() {
            self.mailbox.update { $0.isWoken = true }
        }
    }

    /// By service; nil after ``finish()``.
    private let mailboxes = Mutex<[String?: [Mailbox<Pending>]]?>([:])

    package init() {}

    func subscribe(to service: String?) -> Feed {
        let (service, mailbox) = (service?.lowercased(), Mailbox(Pending()))
        if self.mailboxes.withLock({ $0?[service, default: []].append(mailbox) }) == nil { mailbox.finish() }
        return Feed(mailbox) {
            self.mailboxes.withLock { mailboxes in
                mailboxes?[service]?.removeAll { $0 === mailbox }
                if mailboxes?[service]?.isEmpty == true { mailboxes?[service] = nil }
            }
        }
    }

    /// Nil means that any service may have changed.
    package func note(_ service: String?) {
        let concerned = self.mailboxes.withLock { service == nil ? Self.all(in: $0) : ($0?[service] ?? []) + ($0?[nil] ?? []) }
        for mailbox in concerned { mailbox.update { $0.add(service) } }
    }

    package func finish() {
        for mailbox in self.mailboxes.withLock({ Self.all(in: $0.take()) }) { mailbox.finish() }
    }

    /// In a fixed order, so that a simulation can be repeated.
    private static func all(in mailboxes: [String?: [Mailbox<Pending>]]?) -> [Mailbox<Pending>] {
        (mailboxes ?? [:]).sorted { ($0.key ?? "") < ($1.key ?? "") }.flatMap(\.value)
    }
}
