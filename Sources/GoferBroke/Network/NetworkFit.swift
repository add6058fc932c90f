// SPDX-License-Identifier: Apache-2.0
// Decides whether addresses fit a network type, and describes those that do not.

internal import GoferBrokeConfiguration

extension AddressClass {
    /// The network type that expects this class; nil if the class says nothing.
    fileprivate var networkType: ClusterNetworkType? {
        switch self {
        case .loopback: return .local
        case .linkLocal, .private, .shared: return .private
        case .global: return .public
        default: return nil
        }
    }
}

extension ClusterNetworkType {
    fileprivate var addressWord: String { self == .local ? "loopback" : self.rawValue.lowercased() }

    /// Whether the type expects one kind of address.
    var restrictsAddresses: Bool { self != .dynamic && self != .undefined }

    /// Describes the live members whose addresses do not fit this type; nil if all fit.
    func mismatch(among members: [Member]) -> String? {
        guard self.restrictsAddresses else { return nil }
        let misfits = members.compactMap { member -> String? in
            guard !member.isSelf, member.status < .dead, let address = member.address else { return nil }
            // Release 0.1 calls every host name public. A newer member checks its own name after resolving it.
            guard let shown = AddressClass(host: address.host).networkType else { return nil }
            let found = member.advertisesPublicAddress ? .public : shown == .local ? ClusterNetworkType.local : .private
            return found == self ? nil : "member \(member.name) at \(address) advertises a \(found.addressWord) address"
        }
        guard let first = misfits.min() else { return nil }
        let others = misfits.count > 1 ? "; \(misfits.count) members do not fit" : ""
        return "the network type is \(self.rawValue), but \(first)\(others)"
    }
}

extension NetworkStatus {
    /// Describes how the advertised addresses contradict ``type``; nil if they fit. The widest one decides, as in the handshake.
    var mismatch: String? {
        guard self.type.restrictsAddresses else { return nil }
        for found in [ClusterNetworkType.public, .private, .local] {
            guard let address = self.advertised.first(where: { $0.addressClass.networkType == found }) else { continue }
            guard found != self.type else { return nil }
            return "the network type is \(self.type.rawValue), but this node advertises the \(found.addressWord) address \(address)"
        }
        return nil
    }
}
