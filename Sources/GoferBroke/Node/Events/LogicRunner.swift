// SPDX-License-Identifier: Apache-2.0
// Runs NodeLogic for a real node, and gives its decisions to the core in order.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership

/// Owns the node's ``NodeLogic`` and the settings that follow from it.
///
/// `applying` is taken first, and any other lock of the node inside it. The detector's lock is also taken inside `logic`, to read the time.
final class LogicRunner: Sendable {
    /// The cluster configuration that core and detector have: what `logic` holds, once it was handed on.
    let inForce: Mutex<SettingsInForce>
    private let logic: Mutex<NodeLogic>
    /// Held from a decision until the core has it, so that of two the later one is the one that stays: the node's settings, and what the
    /// detector answers.
    private let applying = Mutex(())
    /// When to read the members again, after events were lost.
    private let catchUpAt = Mutex<ContinuousClock.Instant?>(nil)
    private let handle: NodeHandle
    private let detector: DetectorBox
    private let hub: Hub
    private let housekeeping: Housekeeping

    init(_ configuration: GossipNode.Configuration, handle: NodeHandle, detector: DetectorBox, hub: Hub, housekeeping: Housekeeping) {
        self.inForce = Mutex(SettingsInForce(configuration.cluster.configuration))
        self.logic = Mutex(NodeLogic(name: handle.name, cluster: ClusterState(file: configuration.givenCluster)))
        self.handle = handle
        self.detector = detector
        self.hub = hub
        self.housekeeping = housekeeping
    }

    var limits: SizeLimits { self.inForce.withLock { $0.limits } }

    func read<Result: Sendable>(_ body: (NodeLogic) -> Result) -> Result {
        self.logic.withLock { body($0) }
    }

    /// Lets the logic decide, carries out the commands for the core, and returns all commands. The caller must hold no lock.
    func decide(_ decide: (inout NodeLogic) -> [NodeCommand]) -> [NodeCommand] {
        self.applying.withLock { _ in
            let commands = self.logic.withLock { decide(&$0) }
            for command in commands {
                self.apply(command)
            }
            return commands
        }
    }

    /// Runs `body` between two decisions, with the cluster configuration of the node's own file.
    func applyInOrder(_ body: (ClusterConfiguration) throws(GoferBrokeError) -> Void) throws(GoferBrokeError) {
        try self.applying.withLock { _ throws(GoferBrokeError) in try body(self.read { $0.cluster.file.configuration }) }
    }

    /// The caller holds `applying`. Errors of the core are ignored where they only mean that the node is closing.
    private func apply(_ command: NodeCommand) {
        switch command {
        case .detect(let input, let time): try? self.handle.act(self.detector.handle(input, time: time))
        case .resynchroniseDetector(let members, let isAgain): try? self.resynchroniseDetector(with: members, isAgain: isAgain)
        case .applySettings:
            self.handOnSettings()
            self.housekeeping.settingsChanged()
        case .configurationEvent(let event):
            // Sent under the lock, so that consumers see changes from different threads in the order in which they took effect.
            self.hub.tell(GossipEvent(event))
        case .emit, .memberChanged, .deltaChanged, .sharedChanged, .serviceChanged, .offerValues, .forgetValues, .lagged,
            .configurationDiffers,
            .configurationSettled, .housekeeping:
            break
        }
    }

    /// Gives the configuration in force to the detector and to readers. The caller holds `applying`.
    private func handOnSettings() {
        let configuration = self.logic.withLock { $0.cluster.configuration }
        // The core refuses only if the node is closing.
        try? self.handle.act(self.detector.handle(.settingsChanged(DetectorSettings(configuration)), time: nil))
        self.inForce.withLock { $0 = SettingsInForce(configuration) }
    }

    // MARK: After events were dropped

    /// The caller holds `applying`.
    private func resynchroniseDetector(with members: [Member], isAgain: Bool) throws(GoferBrokeError) {
        let accusations = members.flatMap { self.handle.accusations(by: $0.name) }
        try self.handle.act(self.detector.catchUp(members: members, accusations: accusations, time: self.detector.time, isAgain: isAgain))
    }

    var awaitsResynchronisation: Bool { self.catchUpAt.withLock { $0 != nil } }

    func scheduleResynchronisation() {
        // The snapshot may be older than the last dropped events, so the node reads it a second time.
        self.catchUpAt.withLock { $0 = ContinuousClock.now + GossipNode.pictureAgeMax }
    }

    /// Returns true once for each scheduled time.
    func isResynchronisationDue() -> Bool {
        self.catchUpAt.withLock { catchUpAt in
            guard let at = catchUpAt, ContinuousClock.now >= at else { return false }
            catchUpAt = nil
            return true
        }
    }
}
