// SPDX-License-Identifier: Apache-2.0
// What an application or a check says about an instance.

/// A state and its cause, from an application or a probe.
package struct HealthReport: Sendable, Hashable {
    package var health: ServiceInstance.Health
    package var output: String
    /// For a probe: the part of the output that the node wrote. The rest may repeat a secret of the check, so it is not logged.
    var cause: String?
    /// Whether it is `failing` only because a check got no answer in time.
    var isTimedOut: Bool

    package init(_ health: ServiceInstance.Health, output: String = "", cause: String? = nil, isTimedOut: Bool = false) {
        self.isTimedOut = isTimedOut
        self.cause = cause
        self.health = health
        self.output = output
    }
}
