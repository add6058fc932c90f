// SPDX-License-Identifier: Apache-2.0
// The commands that NodeLogic returns to its driver.

package import GoferBrokeConfiguration
package import GoferBrokeMembership

/// One step that the driver of a ``NodeLogic`` must take. The driver is `GossipNode` or the simulator.
package enum NodeCommand: Sendable {
    // For the failure detector and the core.

    /// Give an input to the failure detector, and give its actions to the core. A nil time means now.
    case detect(DetectorInput, time: UInt64?)
    /// Events were dropped: bring the failure detector in line with these members.
    case resynchroniseDetector([Member], isAgain: Bool)
    /// Give the configuration in force to the failure detector. The core has applied it already.
    case applySettings

    // For the application.

    /// Report an event.
    case emit(GossipEvent)
    /// Complete the member with ``Member/withSuspicion(from:)``, then report it to handlers and as an event.
    case memberChanged(Member, MemberNews)
    /// Report a change to the consumers that watch its key.
    case deltaChanged(DeltaNews)
    /// Report a change of a shared value to the consumers that watch it.
    case sharedChanged(SharedName)
    /// Wake the readers of this service.
    case serviceChanged(String)
    /// Offer a member's current values to the consumers that watch them.
    case offerValues(owner: String)
    /// Remove a member's values from the consumers' state.
    case forgetValues(owner: String)
    /// The core dropped this many events: consumers must read members and values again.
    case lagged(Int)
    /// Report a change, a conflict or a refusal in the cluster configuration.
    case configurationEvent(ConfigurationEvent)
    /// The cluster's value of a key differs from the value in this node's file.
    case configurationDiffers(ConfigurationDifference)
    /// The node now knows the cluster's configuration.
    case configurationSettled
    /// Do the driver's own work of each second, and call ``NodeLogic/handle(localHealth:)``.
    case housekeeping(time: UInt64)
}

extension Member {
    /// The member with the failure detector's current view of it.
    package func withSuspicion(from report: MemberReport?) -> Member {
        var member = self
        member.phi = report?.phi ?? 0
        member.accuserCount = report?.accusers.count ?? 0
        member.hasSoleJudge = report?.hasSoleJudge ?? false
        return member
    }
}
