// SPDX-License-Identifier: Apache-2.0
// Reads and changes the security of a running node, and logs its refusals.

internal import GoferBrokeConfiguration
package import Logging

extension GossipNode {
    /// What the node knows about its security beyond the core's status.
    struct SecurityState {
        /// The options from the fallback keys that could not be used, and why. They hold only paths.
        var unusable: (options: SecurityOptions, reason: String)?
        /// Why the latest change was refused before it reached the core.
        var refusal: GoferBrokeError?
        /// The status to report after the node has stopped.
        var last = SecurityStatus()
    }

    /// The mode, the credentials and the counters that are in force. After the node has stopped, it keeps its last value.
    public var security: SecurityStatus {
        let current = self.handle.security()
        return self.securityState.withLock { state in
            state.last = current ?? state.last
            var status = state.last
            status.reloadError = state.refusal ?? status.reloadError
            return status
        }
    }

    /// The TLS status that each member has published, in the order of ``members``.
    public var memberSecurity: [MemberSecurity] {
        self.members.map { member in
            guard let published = self.handle.publishedSecurity(of: member.name) else { return MemberSecurity(member: member) }
            var security = MemberSecurity(member: member, published: published)
            security.isRevoked = self.handle.isRevoked(published: published)
            return security
        }
    }

    /// Replaces the node's mode and credentials, and closes the connections that the new ones do not allow.
    ///
    /// It blocks while it reads the files. `Cluster.NodeMTLSRequired` and `Cluster.ClientMTLSRequired` still apply.
    ///
    /// - Throws: ``GoferBrokeError`` as ``SecurityOptions/check(cluster:name:)`` does, or with the code `configuration` or `closed`.
    ///   The previous options then stay in force.
    public func setSecurity(_ options: SecurityOptions) throws(GoferBrokeError) {
        try self.changeSecurity { () throws(GoferBrokeError) in options }
    }

    /// Reads the current credential files again. The node also does this by itself within 3 seconds of a change.
    ///
    /// - Throws: As ``setSecurity(_:)`` does. The previous credentials then stay in force.
    public func reloadSecurity() throws(GoferBrokeError) {
        try self.changeSecurity { () throws(GoferBrokeError) in self.securityState.withLock { $0.unusable?.options } }
    }

    /// As ``setSecurity(_:)``, with the security keys of a node configuration.
    package func setSecurity(from node: NodeConfiguration) throws(GoferBrokeError) {
        try self.changeSecurity { () throws(GoferBrokeError) in try SecurityOptions(node) }
    }

    /// `wanted` returns nil to keep the options and read their files again.
    private func changeSecurity(_ wanted: () throws(GoferBrokeError) -> SecurityOptions?) throws(GoferBrokeError) {
        let operation = "change the security settings"
        guard !self.hasStopped else { throw .closed(operation) }
        try self.changingSecurity.withLock { _ throws(GoferBrokeError) in
            let given: SecurityOptions?
            var options: SecurityOptions?
            do throws(GoferBrokeError) {
                given = try wanted()
                options = try given?.constrained(by: self.configuration, operation: operation)
                if options?.isFromFallbackKeys == true, [.prefer, .require].contains(self.security.mode) {
                    let reason = "the Internal.*FilePath keys alone would weaken the mode to accept; set TLS.Mode"
                    throw GoferBrokeError(code: .configuration, operation: operation, reason: reason)
                }
                try options?.validate(operation: operation)
            } catch {
                self.note(refusal: error)
                throw error
            }
            // A node that has TLS keeps it when its files become unusable.
            let reason = self.security.mode == .off ? options?.dropUnusableFallbackFiles(cluster: self.cluster, name: self.name) : nil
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

    // MARK: Events

    func log(_ refused: RefusedConnection) {
        var metadata: Logger.Metadata = [
            "address": "\(refused.address ?? "unix socket")", "reason": "\(refused.reason)", "detail": "\(refused.detail)",
        ]
        if refused.isClient { metadata["role"] = "client" }
        if refused.suppressedCount > 0 { metadata["suppressed"] = "\(refused.suppressedCount)" }
        self.logger.warning(refused.isDialled ? "TLS connection failed" : "refused a connection", metadata: metadata)
    }

    func onSecurityReload(_ error: GoferBrokeError?) {
        let status = self.security
        if let error {
            self.logger.warning("refused new TLS credentials", metadata: ["error": "\(error.reason)"])
        } else {
            self.logger.notice("reloaded TLS credentials", metadata: status.logMetadata)
        }
    }
}

extension SecurityStatus {
    /// The mode and the proof, for the log lines of a start and of a reload.
    package var logMetadata: Logger.Metadata {
        var metadata: Logger.Metadata = ["tls": "\(self.mode)", "proof": "\(self.proof)"]
        metadata["expires"] = self.certificate.map { "\(ClientTime($0.validity.upperBound))" }
        return metadata
    }
}
