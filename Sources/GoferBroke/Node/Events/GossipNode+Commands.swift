// SPDX-License-Identifier: Apache-2.0
// Carries out the commands of NodeLogic on a real node.

internal import GoferBrokeConfiguration
internal import GoferBrokeMembership
internal import Logging

extension GossipNode {
    /// Lets the logic decide, and carries out its commands. The caller must hold no lock.
    ///
    /// Commands for the core run under `applying`, so that the core gets decisions in the order in which they were made. The other
    /// commands run afterwards, because they call the logger and the metrics backend.
    func carryOut(_ decide: (inout NodeLogic) -> [NodeCommand]) {
        let commands = self.applying.withLock { _ in
            let commands = self.logic.withLock { decide(&$0) }
            for command in commands {
                self.apply(command)
            }
            return commands
        }
        for command in commands {
            self.report(command)
        }
    }

    /// The caller holds `applying`. Errors of the core are ignored where they only mean that the node is closing.
    private func apply(_ command: NodeCommand) {
        switch command {
        case .detect(let input, let time): try? self.handle.act(self.detector.handle(input, time: time))
        case .resynchroniseDetector(let members, let isAgain): try? self.resynchroniseDetector(with: members, isAgain: isAgain)
        case .applySettings:
            self.handOnSettings()
            self.state.withLock { $0.facts.settingsChanged() }
        case .configurationEvent(let event):
            // Sent under the lock, so that consumers see changes from different threads in the order in which they took effect.
            self.hub.tell(GossipEvent(event))
        case .emit, .memberChanged, .deltaChanged, .sharedChanged, .offerValues, .forgetValues, .lagged, .configurationDiffers,
            .configurationSettled, .housekeeping:
            break
        }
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
        case .offerValues(let owner): self.hub.offer { [weak self] in self?.deltas(of: [owner], matching: $0) ?? [] }
        case .forgetValues(let owner): self.hub.forget(owner)
        case .lagged(let count): self.reportLag(count)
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
