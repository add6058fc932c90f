// SPDX-License-Identifier: Apache-2.0
// The cluster's configuration as the core holds it.

package import GoferBrokeConfiguration

/// The winning entries of the cluster configuration, as the core has them.
package struct ConfigurationSnapshot: Sendable {
    package var entries: [String: StampedValue] = [:]
    /// The core has the cluster's entries, or has found that there are none.
    package var isSettled = false
}
