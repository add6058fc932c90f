// SPDX-License-Identifier: Apache-2.0
// Causes of errors that the core reports in the system code, because the error codes of a release must not change.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

extension GoferBrokeError {
    /// A TLS server has refused our application protocol (csrc/tls/handshake.c).
    var isTLSOfAnotherProtocol: Bool { self.code == .tls && self.systemCode == -EPROTONOSUPPORT }
}
