// SPDX-License-Identifier: Apache-2.0
// The later change of the configuration wins. Agreement does not show that: all may agree on the one that lost.

internal import GoferBrokeConfiguration

extension Simulation {
    /// Within one life of a node the stamp in force for a key never falls.
    func checkStamps(_ events: [ConfigurationEvent], at place: NodePlace) {
        for case .changed(let change) in events {
            guard let stamp = change.stamp, let before = place.stamps.updateValue(stamp, forKey: change.key), stamp < before else {
                continue
            }
            let text = "\(change.key) went from (\(before.number), \(before.writer)) back to (\(stamp.number), \(stamp.writer))"
            self.violate(Violation(kind: .stamp, observer: place.name, text: text))
        }
    }
}
