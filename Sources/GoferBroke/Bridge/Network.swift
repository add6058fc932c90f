// SPDX-License-Identifier: Apache-2.0
// Converts the core's network options and status.

internal import CGoferBroke
internal import GoferBrokeConfiguration

/// How a node treats NAT and network types.
struct NetworkOptions: Sendable {
    var isTraversalOn = true
    var isRelayOn = true
    /// The node's `NetworkType`; `undefined` stands for the cluster's.
    var ownType = ClusterNetworkType.undefined
    /// The type in the cluster configuration file.
    var clusterType = ClusterNetworkType.undefined
    /// Whether addresses that do not fit are refused.
    var isStrict = false

    init() {}

    init(node: NodeConfiguration, cluster: ClusterConfiguration) {
        self.isTraversalOn = node.isNATTraversalOn
        self.isRelayOn = node.isRelayOn
        self.ownType = node.networkType
        self.clusterType = cluster.effectiveNetworkType
        self.isStrict = cluster.isNetworkTypeStrict
    }

    var c: gb_network_options {
        var options = gb_network_options()
        options.size = MemoryLayout<gb_network_options>.stride
        options.flags = (self.isTraversalOn ? 0 : GB_NETWORK_NO_TRAVERSAL) | (self.isRelayOn ? 0 : GB_NETWORK_NO_RELAY)
        switch self.isStrict ? self.clusterType : .undefined {
        case .local: options.strict_scope = UInt32(GB_SCOPE_LOCAL)
        case .private: options.strict_scope = UInt32(GB_SCOPE_PRIVATE)
        case .public: options.strict_scope = UInt32(GB_SCOPE_PUBLIC)
        case .dynamic, .undefined: break
        }
        return options
    }

    /// Why a node that has just been opened must not run; nil if it may. Only the open node knows its resolved addresses.
    func refusal(of node: OpaquePointer) -> String? {
        guard self.isStrict else { return nil }
        let type = self.ownType == .undefined ? self.clusterType : self.ownType
        var text = [CChar](repeating: 0, count: 512)
        guard gb_bridge_network_mismatch(node, type.c, &text, 512) else { return nil }
        let mismatch = String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        let advice = ProblemKind.all.first { $0.code == .networkTypeMismatch }?.advice ?? ""
        return "\(mismatch), and Cluster.StrictNetworkType is set; \(advice)"
    }
}

extension ClusterNetworkType {
    var c: UInt32 {
        switch self {
        case .undefined: UInt32(GB_BRIDGE_NETWORK_UNDEFINED)
        case .local: UInt32(GB_BRIDGE_NETWORK_LOCAL)
        case .private: UInt32(GB_BRIDGE_NETWORK_PRIVATE)
        case .public: UInt32(GB_BRIDGE_NETWORK_PUBLIC)
        case .dynamic: UInt32(GB_BRIDGE_NETWORK_DYNAMIC)
        }
    }
}

extension NodeHandle {
    /// Nil if the node is closed. The caller fills in the network type.
    func network() -> NetworkStatus? {
        self.withCore { NetworkStatus(reading: $0) } ?? nil
    }
}

/// The text in a NUL-terminated C array; nil if it is empty.
private func nonEmptyText<Characters>(of characters: Characters) -> String? {
    let text = withUnsafeBytes(of: characters) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
    return text.isEmpty ? nil : text
}

extension NetworkStatus {
    fileprivate init?(reading node: OpaquePointer) {
        var status = gb_network_status()
        status.size = MemoryLayout<gb_network_status>.stride
        guard gb_node_read_network(node, &status) == GB_OK else { return nil }
        let count = Int(status.advertised_count)
        let advertised = withUnsafeBytes(of: status.advertised) { $0.bindMemory(to: gb_own_address.self).prefix(count).map(Address.init) }
        self.init(bound: Address(status.bound), advertised: advertised)
        self.observedAddress = nonEmptyText(of: status.observed)
        self.relayedLinks = Int(status.relayed_links)
        self.relayedBytes = status.relayed_bytes
    }
}

extension NetworkStatus.Address {
    fileprivate init(_ address: gb_own_address) {
        self.init(
            endpoint: Endpoint(host: nonEmptyText(of: address.host) ?? "", port: address.port),
            resolved: nonEmptyText(of: address.resolved),
            addressClass: AddressClass(code: Int(address.address_class))
        )
        self.isLost = address.is_lost
    }
}

extension AddressClass {
    fileprivate init(code: Int) {
        switch code {
        case GB_ADDRESS_LOOPBACK: self = .loopback
        case GB_ADDRESS_LINK_LOCAL: self = .linkLocal
        case GB_ADDRESS_PRIVATE: self = .private
        case GB_ADDRESS_SHARED: self = .shared
        case GB_ADDRESS_GLOBAL: self = .global
        case GB_ADDRESS_WILDCARD: self = .wildcard
        default: self = .unknown
        }
    }
}

extension Member {
    /// Sets the reachability and the link from the core's `GB_MEMBER_…` flags.
    mutating func readNetwork(flags: UInt32) {
        self.reachability = flags & GB_MEMBER_IS_BEHIND_NAT != 0 ? .behindNAT : flags & GB_MEMBER_IS_PUBLIC != 0 ? .public : .private
        guard !self.isSelf, flags & GB_MEMBER_IS_LINKED != 0 else { return }
        self.link = flags & GB_MEMBER_IS_RELAYED != 0 ? .relayed : flags & GB_MEMBER_IS_PUNCHED != 0 ? .punched : .direct
    }
}
