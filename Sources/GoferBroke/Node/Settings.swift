// SPDX-License-Identifier: Apache-2.0
// From the cluster configuration to the settings of core and detector.

package import GoferBrokeConfiguration
package import GoferBrokeMembership

extension EngineSettings {
    /// What the core takes of the cluster configuration, and how long this node's leave may take.
    package init(_ cluster: ClusterConfiguration, leaveTimeout: Duration) {
        self.init()
        self.gossipInterval = cluster.gossipInterval
        self.heartbeatInterval = cluster.heartbeatInterval
        self.probeTimeout = cluster.probeTimeout
        self.tombstoneGrace = cluster.tombstoneGrace
        self.departedRetention = cluster.deadMemberRetention
        self.pullStall = cluster.gossipRoundTimeout
        self.reconnectInterval = cluster.reconnectInterval
        // For the core zero is its default.
        self.leaveTimeout = max(leaveTimeout, .microseconds(1))
        self.exchangesPerRound = UInt32(clamping: cluster.nodeSelectionPerGossipRound)
        self.keyCountMax = UInt32(clamping: cluster.maxKeysPerParticipant)
        self.valueSizeMax = UInt32(clamping: cluster.maxValueSize)
        self.linkQueueMax = UInt32(clamping: cluster.maxLinkQueueSize)
        self.isPushDisabled = !cluster.isEagerPushOn
        self.isPaperMode = cluster.gossipMode == .paper
        self.isBreadthFirst = cluster.deltaOrder == .breadth
        self.deltaLimit = UInt32(clamping: cluster.deltaLimit)
        self.isFlowDisabled = !cluster.isFlowControlOn
        self.flowRateMax = UInt32(clamping: cluster.flowRateMax)
        self.flowDecrease = cluster.flowDecrease
        self.flowIncrease = cluster.flowIncrease
        self.flowStep = cluster.flowStep
        self.flowOverCount = UInt32(clamping: cluster.flowOverCount)
        self.flowUnderCount = UInt32(clamping: cluster.flowUnderCount)
    }
}

extension DetectorSettings {
    /// What the detector takes of the cluster configuration.
    package init(_ cluster: ClusterConfiguration) {
        self.init(
            phiThreshold: cluster.phiThreshold,
            windowSize: cluster.phiWindowSize,
            minimumDeviation: cluster.phiMinimumDeviation,
            acceptablePause: cluster.phiAcceptablePause,
            heartbeatInterval: cluster.heartbeatInterval,
            probeTimeout: cluster.probeTimeout,
            helperCount: cluster.probeHelpers,
            suspicionMinimum: cluster.suspicionTime,
            suspicionMaximum: max(cluster.suspicionTime, cluster.nodeFaultyAfter)
        )
        self.isFastCrashDetectionOn = cluster.isFastCrashDetectionOn
    }
}

/// A cluster configuration, and what follows from it.
package struct SettingsInForce: Sendable {
    package let configuration: ClusterConfiguration
    package let limits: SizeLimits

    package init(_ configuration: ClusterConfiguration) {
        self.configuration = configuration
        self.limits = SizeLimits(configuration)
    }
}

/// Sizes that `set` checks before the core does, so that the error names the configured limit.
package struct SizeLimits: Sendable {
    /// `Cluster.MaxOwnSize`. Only the core can check it, because it knows the other values.
    package let ownSize: Int
    let group: Int
    let key: Int
    let value: Int
    /// The core's own bound, whatever is configured: 49.7 days, as many milliseconds as 32 bits count.
    static let timeToLiveMax = Duration.milliseconds(Int64(UInt32.max))

    package init(_ cluster: ClusterConfiguration) {
        self.ownSize = cluster.maxOwnSize
        self.group = cluster.maxKeyGroupSize
        self.key = cluster.maxKeySize
        self.value = cluster.maxValueSize
    }

    /// Whether applications may set this.
    ///
    /// - Returns: The time to live in milliseconds; 0: it stays.
    package func checkSet(
        group: DeltaLabel,
        key: DeltaLabel,
        valueSize: Int,
        expiresAfter time: Duration?
    ) throws(GoferBrokeError) -> UInt64 {
        try self.check(group: group, key: key, valueSize: valueSize)
        guard group != SystemFacts.group else { throw SystemFacts.reserved("set \(group):\(key)") }
        guard let time else { return 0 }
        try Self.check(timeToLive: time, "set \(group):\(key)")
        // 0 would mean that it stays.
        return max(1, time.clampedMilliseconds)
    }

    /// Whether ``checkSet(group:key:valueSize:expiresAfter:)`` accepts a value without a time to live.
    func allowsSet(group: UnsafeBufferPointer<UInt8>, keySize: Int, valueSize: Int) -> Bool {
        (1...self.group).contains(group.count) && keySize <= self.key && valueSize <= self.value
            && !group.elementsEqual(SystemFacts.group.bytes)
    }

    /// Checks what the core does not: the time to live, and the default limits of sizes.
    package func check(_ write: SharedWrite) throws(GoferBrokeError) {
        // A key from before a limit was lowered can still be deleted. The core's error names its own bound on groups.
        guard write.value != nil, (1...SharedName.groupSizeMax).contains(write.name.group.bytes.count) else { return }
        try self.check(group: write.name.group, key: write.name.key, valueSize: 0, verb: "set shared")
        if let time = write.timeToLive { try Self.check(timeToLive: time, write.operation) }
    }

    private static func check(timeToLive time: Duration, _ operation: @autoclosure () -> String) throws(GoferBrokeError) {
        guard time > .zero, time <= Self.timeToLiveMax else {
            let reason = "the time to live must be positive and at most 49.7 days, but it is \(time)"
            throw GoferBrokeError(code: .invalidArgument, operation: operation(), reason: reason)
        }
    }

    private func check(group: DeltaLabel, key: DeltaLabel, valueSize: Int, verb: String = "set") throws(GoferBrokeError) {
        let operation = { "\(verb) \(group):\(key)" }
        guard (1...self.group).contains(group.bytes.count) else {
            let reason = "the key group has \(group.bytes.count) bytes, but MaxKeyGroupSize allows 1 to \(self.group)"
            throw GoferBrokeError(code: .groupSize, operation: operation(), reason: reason)
        }
        guard key.bytes.count <= self.key else {
            // The key is too long to be shown.
            let reason = "the key has \(key.bytes.count) bytes, but MaxKeySize is \(self.key)"
            throw GoferBrokeError(code: .keySize, operation: "set a key of group \(group)", reason: reason)
        }
        guard valueSize <= self.value else {
            let reason = "the value has \(valueSize) bytes, but MaxValueSize is \(self.value)"
            throw GoferBrokeError(code: .valueSize, operation: operation(), reason: reason)
        }
    }
}
