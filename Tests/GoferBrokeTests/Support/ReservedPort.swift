// SPDX-License-Identifier: Apache-2.0

import Foundation
import GoferBroke
import Testing

/// A loopback port that is bound and does not listen. Unlike the port of a stopped node, no other test can take it.
final class ReservedPort: Sendable {
    let endpoint: Endpoint
    private let descriptor: Mutex<Int32?>

    init() throws {
        var hints = addrinfo()
        hints.ai_protocol = Int32(IPPROTO_TCP)
        var list: UnsafeMutablePointer<addrinfo>?
        _ = getaddrinfo("127.0.0.1", "0", &hints, &list)
        var address = try #require(list?.pointee)
        defer { freeaddrinfo(list) }
        let descriptor = socket(address.ai_family, address.ai_socktype, 0)
        try #require(bind(descriptor, address.ai_addr, address.ai_addrlen) == 0)
        // On Linux, a node that names the port can now bind it too. A request for any free port still does not get it.
        var isOn: Int32 = 1
        _ = setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &isOn, socklen_t(MemoryLayout<Int32>.size))
        _ = getsockname(descriptor, address.ai_addr, &address.ai_addrlen)
        let port = address.ai_addr.withMemoryRebound(to: sockaddr_in.self, capacity: 1) { UInt16(bigEndian: $0.pointee.sin_port) }
        self.descriptor = Mutex(descriptor)
        self.endpoint = Endpoint(host: "127.0.0.1", port: port)
    }

    deinit { self.release() }

    /// Lets the kernel complete connections to the port.
    func open() { #expect(self.descriptor.withLock { $0.map { listen($0, 16) } } == 0) }

    private func release() {
        if let descriptor = self.descriptor.withLock({ $0.take() }) { close(descriptor) }
    }

    /// Runs `body`, which must bind the port, and ends the reservation. Other systems than Linux need the port to be free first.
    func handOver<Owner>(to body: () throws -> Owner) rethrows -> Owner {
        #if !os(Linux)
            self.release()
        #endif
        defer { self.release() }
        return try body()
    }
}
