// SPDX-License-Identifier: Apache-2.0
// The requests that show and operate the node and its cluster.

extension Requests {
    /// The verbs and fields that the node takes.
    package struct Capabilities: ClientRequestMessage {
        package static let verb = ClientVerb.capabilities
        package static let traits: ClientTraits = [.readOnly, .notOverHTTP]
        package var need: ClientNeed { .nothing }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// List the members of the cluster.
    package struct Members: ClientRequestMessage {
        package static let verb = ClientVerb.members
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .nothing }

        package var node: String?
        package var isOnlySelf: Bool?

        package enum CodingKeys: String, ClientFields {
            case node
            case isOnlySelf = "only_self"
        }

        package init() {}
    }

    /// Wait until the node has caught up with its peers.
    package struct WaitSynced: TimedRequest {
        package static let verb = ClientVerb.waitSynced
        package static let traits: ClientTraits = [.readOnly, .call]
        package var need: ClientNeed { .nothing }

        package var timeoutMilliseconds: UInt64?

        package enum CodingKeys: String, ClientFields {
            case timeoutMilliseconds = "timeout_ms"
        }

        package init() {}
    }

    /// A stream of what happens in the cluster.
    package struct Events: ClientRequestMessage {
        package static let verb = ClientVerb.events
        package static let traits: ClientTraits = [.readOnly, .stream]
        package var need: ClientNeed { .viewOfCluster }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// The node and its counters.
    package struct Info: ClientRequestMessage {
        package static let verb = ClientVerb.info
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .viewOfCluster }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// What the node knows about a member, and why.
    package struct Explain: ClientRequestMessage {
        package static let verb = ClientVerb.explain
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .viewOfCluster }

        package var node: String

        package enum CodingKeys: String, ClientFields {
            case node
        }

        package init(node: String) {
            self.node = node
        }
    }

    /// The node's own tags.
    package struct Tags: ClientRequestMessage {
        package static let verb = ClientVerb.tags
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .viewOfCluster }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// Add or replace tags of the node. Only an operator may, because tags offer and drain services.
    package struct TagsSet: ClientRequestMessage {
        package static let verb = ClientVerb.tagsSet
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package var tags: [String: String]

        package enum CodingKeys: String, ClientFields {
            case tags
        }

        package init(tags: [String: String]) {
            self.tags = tags
        }
    }

    /// Remove tags of the node.
    package struct TagsDelete: ClientRequestMessage {
        package static let verb = ClientVerb.tagsDelete
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package var keys: [String]

        package enum CodingKeys: String, ClientFields {
            case keys
        }

        package init(keys: [String]) {
            self.keys = keys
        }
    }

    /// The cluster configuration in force.
    package struct ConfigShow: ClientRequestMessage {
        package static let verb = ClientVerb.configShow
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .administration }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// Change the cluster configuration for everyone.
    package struct ConfigSet: ClientRequestMessage {
        package static let verb = ClientVerb.configSet
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package var key: ClientLabel
        /// As a file would have it.
        package var value: String

        package enum CodingKeys: String, ClientFields {
            case key, value
        }

        package init(key: DeltaLabel, value: String) {
            self.key = ClientLabel(key)
            self.value = value
        }
    }

    /// Leave the cluster and stop.
    package struct Leave: ClientRequestMessage {
        package static let verb = ClientVerb.leave
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// Dial addresses and report the outcome of each.
    package struct Join: ClientRequestMessage {
        package static let verb = ClientVerb.join
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package var addresses: [String]
        package var timeoutMilliseconds: UInt64?

        package enum CodingKeys: String, ClientFields {
            case addresses
            case timeoutMilliseconds = "timeout_ms"
        }

        package init(addresses: [String]) {
            self.addresses = addresses
        }
    }

    /// Remove a dead or departed member from every node.
    package struct Forget: ClientRequestMessage {
        package static let verb = ClientVerb.forget
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package var node: String

        package enum CodingKeys: String, ClientFields {
            case node
        }

        package init(node: String) {
            self.node = node
        }
    }

    /// Make every node stop counting the members that it no longer lists.
    package struct ForgetMissing: ClientRequestMessage {
        package static let verb = ClientVerb.forgetMissing
        package static let traits: ClientTraits = []
        package var need: ClientNeed { .administration }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// A stream of the node's log.
    package struct Monitor: ClientRequestMessage {
        package static let verb = ClientVerb.monitor
        package static let traits: ClientTraits = [.readOnly, .stream]
        package var need: ClientNeed { .administration }

        /// The lowest level to send.
        package var level: String?

        package enum CodingKeys: String, ClientFields {
            case level
        }

        package init(level: String?) {
            self.level = level
        }
    }

    /// The TLS status that each member has published.
    package struct Security: ClientRequestMessage {
        package static let verb = ClientVerb.security
        package static let traits: ClientTraits = [.readOnly]
        package var need: ClientNeed { .administration }

        package enum CodingKeys: ClientFields {}
        package init() {}
    }

    /// A stream of what each member reports about itself.
    package struct Survey: TimedRequest {
        package static let verb = ClientVerb.survey
        package static let traits: ClientTraits = [.readOnly, .stream]
        package var need: ClientNeed { .administration }

        /// Whether the members also compare their state and dial each other.
        package var check: Bool?
        /// Whether only some members of a large cluster do so.
        package var sample: Bool?
        package var timeoutMilliseconds: UInt64?

        package enum CodingKeys: String, ClientFields {
            case check, sample
            case timeoutMilliseconds = "timeout_ms"
        }

        package init(check: Bool?, sample: Bool? = nil) {
            self.check = check
            self.sample = sample
        }
    }

    /// A stream of the hops by which a marked update reached the members.
    package struct Trace: TimedRequest {
        package static let verb = ClientVerb.trace
        package static let traits: ClientTraits = [.stream]
        package var need: ClientNeed { .administration }

        package var timeoutMilliseconds: UInt64?

        package enum CodingKeys: String, ClientFields {
            case timeoutMilliseconds = "timeout_ms"
        }

        package init() {}
    }
}
