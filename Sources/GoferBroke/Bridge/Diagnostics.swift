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
    func isReadOnly(token: [UInt8]) -> Bool? {
        var isReadOnly = true
        let isValid = token.withUnsafeBufferPointer { bytes in
            self.withCore { gb_node_check_token($0, gb_slice(base: bytes.baseAddress, len: bytes.count), &isReadOnly) }
        }
        return isValid == true ? isReadOnly : nil
    }
}
