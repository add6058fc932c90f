// SPDX-License-Identifier: Apache-2.0
// Delivers a simulated node's commands to the sequences that read it.

/// The subscribers of one simulated process. A subscriber is dropped once its iterator is gone.
package struct DirectSubscribers {
    private var subscribers: [DirectSubscriber] = []

    package init() {}

    package mutating func add(_ subscriber: DirectSubscriber) {
        self.subscribers.removeAll(where: \.isGone)
        self.subscribers.append(subscriber)
    }

    /// Passes on what the command says about members and values. `values` reads the user values of one member.
    package func deliver(_ command: NodeCommand, values: (_ owner: String) -> [Delta]) {
        for subscriber in self.subscribers {
            switch command {
            case .memberChanged(let member, _): subscriber.inbox?.update { $0.offer(member) }
            case .deltaChanged(let news): subscriber.offer(news)
            case .offerValues(let owner): values(owner).map(DeltaNews.init).forEach(subscriber.offer)
            case .forgetValues(let owner):
                subscriber.changes?.update { $0.forget(owner, lane: subscriber.lane) }
                subscriber.inbox?.update { $0.forget(owner, lane: subscriber.lane) }
            case .lagged:
                subscriber.changes?.update { $0.relist() }
                subscriber.inbox?.update { $0.lag() }
            default: return
            }
        }
    }

    package func deliver(_ event: GossipEvent) {
        for subscriber in self.subscribers {
            subscriber.events?.update { buffer in
                if case .lagged(let count) = event { buffer.lag(count) } else { buffer.append(event) }
            }
        }
    }

    package mutating func finish() {
        for subscriber in exchange(&self.subscribers, with: []) {
            subscriber.finish()
        }
    }
}
