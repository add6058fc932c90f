// SPDX-License-Identifier: Apache-2.0
// The C core's reader of PEM text.

internal import CGoferBroke

/// Reads PEM text as a node reads its credential files.
package enum PEMText {
    /// The blocks of `text` in the strict layout that OpenSSL expects. The error's reason says what to change.
    package static func normalized(_ text: [UInt8]) throws(GoferBrokeError) -> [UInt8] {
        let capacity = 2 * text.count + 2
        var out = [UInt8](repeating: 0, count: capacity)
        var size = 0
        var info = gb_err_info()
        let err = text.withUnsafeBufferPointer {
            gb_security_normalize_pem(gb_slice(base: $0.baseAddress, len: $0.count), &out, capacity, &size, &info)
        }
        try GoferBrokeError.check(err, info, "read PEM")
        return Array(out.prefix(size))
    }
}
