// SPDX-License-Identifier: Apache-2.0
// Traces and token checks (diagnostics.h) as Swift values.

internal import CGoferBroke

extension NodeHandle {
    /// Waits for the loop.
    func trace(mark: String) throws(GoferBrokeError) {
        try withSlice(Array(mark.utf8)) { mark throws(GoferBrokeError) in
            try GoferBrokeError.check(self.withCore { gb_node_trace($0, mark) } ?? GB_ECLOSED, "send a marked update")
        }
    }

    /// Nil if the token is not valid.
    func access(token: [UInt8]) -> ClientAccess? {
        var flags: UInt32 = 0
        var rules = [CChar](repeating: 0, count: Int(GB_CLIENT_SCOPE_SIZE_MAX))
        let isValid = token.withUnsafeBufferPointer { bytes in
            self.withCore { gb_bridge_check_token($0, gb_slice(bytes), &flags, &rules) }
        }
        guard isValid == true else { return nil }
        return ClientAccess(flags: flags, rules: String(decoding: rules.prefix { $0 != 0 }.map { UInt8(clamping: $0) }, as: UTF8.self))
    }
}

extension ClientAccess {
    init(flags: UInt32, rules: @autoclosure () -> String) {
        switch flags {
        case 0: self = .readWrite
        case GB_CLIENT_IS_READ_ONLY: self = .readOnly
        case GB_CLIENT_IS_APPLICATION: self = .application
        default: self = .scoped(ClientScope(rules()))
        }
    }
}
