// SPDX-License-Identifier: Apache-2.0
// What must not happen.

/// A rule that was broken: which, where, when.
public struct Violation: Sendable, Hashable, CustomStringConvertible {
    /// The rules.
    public enum Kind: String, Sendable, Hashable, CaseIterable {
        /// A node holds something else of an owner than the owner had at that version (invariant S1).
        case scuttlebutt
        /// What a node knows of somebody has shrunk (S2).
        case monotony
        /// A key of the cluster configuration went back to a change that had been overtaken.
        case stamp
        /// A version or life that its owner never had: somebody else wrote it (S3). Also a call that was delivered twice, or whose
        /// outcome is false.
        case forgery
        /// A deleted key is back (S4).
        case resurrection
        /// A node took up a life again, from third parties, that it had forgotten a while ago.
        case ghost
        /// A node does not hold of its own what it was told to set, or still holds what was to go. Also a false receipt, an ordered
        /// write that came too early, or a sync that lacks a value.
        case write
        /// A node ended by itself, though nobody else has its name.
        case stopped
        /// In the calm a write took longer than pushing takes, or a call failed. Also a call that outlived its deadline.
        case lag
        /// A node that stood still for long was suspected by nobody, or one that ended was held for alive for too long.
        case unnoticed
        /// A node that ran and could be reached was declared dead by a healthy one.
        case falseDeath
        /// In the calm the nodes did not come to agree.
        case disagreement
        /// In the calm somebody who runs is held for dead, or the other way round.
        case membership
        /// In the calm a node has more links than it should.
        case links
        /// Long after all agreed a node still dials, or hears news, all the time.
        case unrest
        /// A node does not come to rest, or can't start.
        case spinning, start
        /// A figure of the scenario was missed.
        case figure
    }

    /// Which rule.
    public var kind: Kind
    /// Virtual seconds since the beginning.
    public var time = 0.0
    /// At which node.
    public var observer: String
    /// What exactly.
    public var text: String

    /// Kind, time, node and what exactly, on one line.
    public var description: String {
        "\(self.kind.rawValue) at \(Double(Int(self.time * 1_000)) / 1_000) s on \(self.observer): \(self.text)"
    }
}
