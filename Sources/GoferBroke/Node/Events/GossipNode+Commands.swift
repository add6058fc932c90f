// SPDX-License-Identifier: Apache-2.0
// Carries out the commands of NodeLogic on a real node.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    /// Lets the logic decide, and carries out its commands. The caller must hold no lock.
    ///
    /// The commands that call the logger or the metrics backend run here, after ``LogicRunner`` has released its locks.
    func carryOut(_ decide: (inout NodeLogic) -> [NodeCommand]) {
        for command in self.logic.decide(decide) {
            self.report(command)
        }
    }

    private func doHousekeeping(time: UInt64) {
        let localHealth = self.housekeeping.reportDetector()
        self.metrics.tick {
            let host = self.hostState
            return { [handle = self.handle] in try? handle.metricsText(host, for: .reading) }
        }
        self.carryOut { $0.handle(localHealth: localHealth) }
        let (configuration, isSettled) = self.logic.read { ($0.cluster.configuration, $0.cluster.isSettled) }
        if isSettled { self.housekeeping.tellFacts(time: time, configuration: configuration) }
    }

    private func report(_ command: NodeCommand) {
        switch command {
        case .emit(let event):
            if case .localHealthChanged(let value) = event {
                self.logger.debug("local health changed", metadata: ["value": "\(value)"])
            }
            self.hub.tell(event)
        case .memberChanged(let member, let news): self.report(member, news)
        case .deltaChanged(let news): self.hub.tell(news)
        case .sharedChanged(let name): self.hub.tell(name)
        case .serviceChanged(let name):
            self.serviceWatches.note(name)
            self.hub.noteChange(ofService: name)
        case .offerValues(let owner): self.hub.offer { [weak self] in self?.deltas(of: [owner], matching: $0) ?? [] }
        case .forgetValues(let owner): self.hub.forget(owner)
        case .lagged(let count):
            self.logic.scheduleResynchronisation()
            self.hub.lag(count)
            self.serviceWatches.note(nil)
        case .configurationEvent(let event): self.log(event)
        case .configurationDiffers(let difference): self.log(difference)
        case .configurationSettled:
            self.warnOfNetwork()
            self.settled.update { $0.set(()) }
        case .housekeeping(let time): self.doHousekeeping(time: time)
        case .detect, .resynchroniseDetector, .applySettings: break
        }
    }
}
