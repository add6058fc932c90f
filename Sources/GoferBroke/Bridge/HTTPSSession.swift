// SPDX-License-Identifier: Apache-2.0
// TLS with the node's certificate, for the HTTP server.

internal import CGoferBroke

/// The server's side of one TLS connection, without I/O. Use it from one thread at a time.
package final class HTTPSSession {
    package enum State: Sendable {
        case open
        /// The peer has sent close_notify. This side may still send.
        case inputClosed
        case failed
    }

    private let core: OpaquePointer

    init?(handle: NodeHandle) {
        var core: OpaquePointer?
        guard handle.withCore({ gb_bridge_https_open($0, &core) }) == GB_OK, let core else { return nil }
        self.core = core
    }

    deinit { gb_bridge_https_close(self.core) }

    /// Takes bytes from the client. `reply` has the handshake's messages or an alert, and must be sent in every state.
    package func receive(_ bytes: UnsafeRawBufferPointer) -> (plain: [UInt8], reply: [UInt8], state: State) {
        var err = GB_OK
        var reply: [UInt8] = []
        let plain = Self.collect { plain in
            reply = Self.collect { err = gb_bridge_https_receive(self.core, Self.slice(bytes), plain, $0) }
        }
        return (plain, reply, err == GB_OK || err == GB_EAGAIN ? .open : err == GB_EOF ? .inputClosed : .failed)
    }

    /// The records to send. Nil before the end of the handshake, and after a failure.
    package func encrypt(_ plain: UnsafeRawBufferPointer) -> [UInt8]? {
        var err = GB_OK
        let records = Self.collect { err = gb_bridge_https_send(self.core, Self.slice(plain), $0) }
        return err == GB_OK ? records : nil
    }

    /// The close_notify to send. Empty if the session is not established, or if this was called before.
    package func shutDown() -> [UInt8] {
        Self.collect { gb_bridge_https_shutdown(self.core, $0) }
    }

    private static func slice(_ bytes: UnsafeRawBufferPointer) -> gb_slice {
        gb_slice(base: bytes.baseAddress?.assumingMemoryBound(to: UInt8.self), len: bytes.count)
    }

    private static func collect(_ fill: (UnsafeMutablePointer<gb_out>) -> Void) -> [UInt8] {
        var out = gb_out()
        gb_out_init(&out, nil)
        defer { gb_out_deinit(&out) }
        fill(&out)
        return Array(UnsafeBufferPointer(start: out.base, count: out.len))
    }
}
