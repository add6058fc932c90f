// SPDX-License-Identifier: Apache-2.0
// The security options of a running node, and their changes.

internal import GoferBrokeConfiguration

/// `changingSecurity` is taken first. Inside it, the other locks here and that of the settings in force may be taken.
final class NodeSecurity: Sendable {
    /// What the node knows about its security beyond the core's status.
    private struct SecurityState {
        /// The options from the fallback keys that could not be used, and why. They hold only paths.
        var unusable: (options: SecurityOptions, reason: String)?
        /// Why the latest change was refused before it reached the core.
        var refusal: GoferBrokeError?
    }

    static let operation = "change the security settings"

    private let handle: NodeHandle
    private let last: LastKnown<SecurityStatus>
    private let lastTokens: LastKnown<[ClientToken]>
    private let tokenObservers = Mutex<[@Sendable () -> Void]>([])
    private let securityState: Mutex<SecurityState>
    /// Held during a change of the security options, so that `securityState` describes the options that the core has.
    private let changingSecurity = Mutex(())

    init(handle: NodeHandle, status: SecurityStatus, unusable: (options: SecurityOptions, reason: String)?) {
        self.handle = handle
        self.last = LastKnown(status)
        self.lastTokens = LastKnown(handle.clientTokens() ?? [])
        self.securityState = Mutex(SecurityState(unusable: unusable))
    }

    var status: SecurityStatus {
        var status = self.last.updated(with: self.handle.security())
        status.reloadError = self.securityState.withLock { $0.refusal } ?? status.reloadError
        return status
    }

    var tokens: [ClientToken] { self.lastTokens.updated(with: self.handle.clientTokens()) }

    func addTokenObserver(_ observer: @escaping @Sendable () -> Void) {
        self.tokenObservers.withLock { $0.append(observer) }
    }

    func notifyTokenObservers() {
        // An observer may ask only after the node has closed.
        _ = self.lastTokens.updated(with: self.handle.clientTokens())
        for observer in self.tokenObservers.withLock({ $0 }) {
            observer()
        }
    }

    var unusableOptions: SecurityOptions? { self.securityState.withLock { $0.unusable?.options } }

    /// `wanted` returns nil to keep the options and read their files again.
    func change(to wanted: () throws(GoferBrokeError) -> SecurityOptions?, in cluster: () -> ClusterConfiguration) throws(GoferBrokeError) {
        let operation = Self.operation
        try self.changingSecurity.withLock { _ throws(GoferBrokeError) in
            let given: SecurityOptions?
            var options: SecurityOptions?
            do throws(GoferBrokeError) {
                given = try wanted()
                options = try given?.constrained(by: cluster(), operation: operation)
                if options?.isFromFallbackKeys == true, [.prefer, .require].contains(self.status.mode) {
                    let reason = "the Internal.*FilePath keys alone would weaken the mode to accept; set TLS.Mode"
                    throw GoferBrokeError(code: .configuration, operation: operation, reason: reason)
                }
                try options?.validate(operation: operation)
            } catch {
                self.note(refusal: error)
                throw error
            }
            // A node that has TLS keeps it when its files become unusable.
            let reason =
                self.status.mode == .off ? options?.dropUnusableFallbackFiles(cluster: self.handle.cluster, name: self.handle.name) : nil
            self.note(refusal: nil)
            try self.handle.setSecurity(options, operation: operation)
            self.securityState.withLock { $0.unusable = given.flatMap { given in reason.map { (given, $0) } } }
            self.handle.setProblem(.tlsFilesUnusable, detail: reason)
        }
    }

    /// The core reports the refusals of its own checks.
    private func note(refusal: GoferBrokeError?) {
        self.securityState.withLock { $0.refusal = refusal }
        self.handle.setProblem(.tlsReloadFailed, subject: "settings", detail: refusal?.reason)
    }
}
