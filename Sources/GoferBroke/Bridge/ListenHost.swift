// SPDX-License-Identifier: Apache-2.0
// Asks the core which address an interface or a network stands for on this machine.

internal import CGoferBroke

/// What a listener is given as its host: an address, a host name, an interface or a network.
package enum ListenHost {
    /// The address of an interface or a network. Any other host is returned unchanged. It may wait for a name server.
    package static func choose(_ host: String, operation: String) throws(GoferBrokeError) -> String {
        var info = gb_err_info()
        var text = [CChar](repeating: 0, count: Self.textSize)
        let err = gb_bridge_choose_host(host, &text, Self.textSize, &info)
        try GoferBrokeError.check(err, info, operation)
        let chosen = Self.string(text)
        return chosen.isEmpty ? host : chosen
    }

    /// Why a listener cannot use a name, with the addresses that this machine has.
    package static func reasonForUnknownName() -> String {
        var text = [CChar](repeating: 0, count: Self.textSize)
        gb_bridge_interfaces_hint(&text, Self.textSize)
        return "the host name does not resolve, and no interface has that name" + Self.string(text)
    }

    private static let textSize = 256

    private static func string(_ text: [CChar]) -> String {
        String(decoding: text.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }
}
