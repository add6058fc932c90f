// SPDX-License-Identifier: Apache-2.0
// Reads a node's network status and detects its network problems.

internal import GoferBrokeConfiguration

extension GossipNode {
    struct NetworkState {
        /// The status to report after the node has stopped.
        var last: NetworkStatus
        /// The network type that the members were checked against; nil if they have changed since.
        var membersCheckedFor: ClusterNetworkType?
    }

    /// The node's addresses, its reachability and what it relays. The addresses are checked every 10 seconds.
    ///
    /// After the node has stopped, it keeps its last value.
    public var network: NetworkStatus {
        let current = self.handle.network()
        var status = self.networkState.withLock { state in
            state.last = current ?? state.last
            return state.last
        }
        status.type = self.nodeConfiguration.effectiveNetworkType(in: self.configuration)
        return status
    }

    /// Checks this node's own addresses. Call this on the node's event queue.
    func checkNetwork(_ status: NetworkStatus, at now: ContinuousClock.Instant) {
        let loopback = status.type == .local ? nil : status.advertised.first { $0.addressClass == .loopback }
        self.updateProblem(.advertisedAddressLoopback, detail: loopback.map { "\($0) in a \(status.type.rawValue) network" }, at: now)

        let lost = (status.advertised + [status.bound]).first(where: \.isLost)
        self.updateProblem(.advertisedAddressLost, detail: lost?.description, at: now)

        let wildcard = status.advertised.first { $0.addressClass == .wildcard }
        self.updateProblem(.advertisedAddressWildcard, subject: "wildcard", detail: wildcard?.description, at: now)

        let clusterType = self.configuration.effectiveNetworkType
        let observed = clusterType == .private || clusterType == .public ? status.observedAddress : nil
        let unreachable = observed.map {
            "it advertises \(status.advertised.map(\.description).joined(separator: ", ")) and is seen at \($0)"
        }
        self.updateProblem(.advertisedAddressUnreachable, detail: wildcard == nil ? unreachable : nil, at: now)

        // A loopback address has its own problem.
        self.updateProblem(.networkTypeMismatch, detail: loopback == nil ? status.mismatch : nil, at: now)
    }

    /// Checks the members' addresses if they have changed. Call this on the node's event queue.
    func checkMemberNetworks() {
        // Until then the type is the one from this node's file, which the cluster's may replace.
        guard self.logic.withLock({ $0.cluster.isSettled }) else { return }
        let type = self.configuration.effectiveNetworkType
        let isDue = self.networkState.withLock { state in
            defer { state.membersCheckedFor = type }
            return state.membersCheckedFor != type
        }
        guard isDue else { return }
        let detail = type.restrictsAddresses ? type.mismatch(among: self.handle.members()) : nil
        self.updateProblem(.networkTypeMismatch, subject: "members", detail: detail, at: .now)
    }

    /// Observes the condition if there is a detail, and resolves it otherwise.
    func updateProblem(_ kind: ProblemKind, subject: String = "", detail: String?, at now: ContinuousClock.Instant) {
        if let detail {
            self.observeProblem(kind, subject: subject, detail: detail, at: now)
        } else {
            self.resolveProblem(kind, subject: subject)
        }
    }
}
