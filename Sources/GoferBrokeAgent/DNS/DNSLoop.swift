// SPDX-License-Identifier: Apache-2.0
// The thread that answers queries.

internal import GoferBroke

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// It shares no lock with the node's threads, so a flood of queries takes one core at most and delays no gossip.
///
/// `@unchecked Sendable`: after ``start(shouldWait:)``, only its thread uses the mutable state.
final class DNSLoop: @unchecked Sendable {
    private static let datagramsPerTurn = 64
    private static let connectionsPerTurn = 8

    private let listeners: [(udp: DNSSocket, tcp: DNSSocket)]
    private let stopSignal: (sender: DNSSocket, receiver: DNSSocket)
    private let hasEnded = NodePromise<Void>()
    private let responder: DNSResponder
    private let connectionCountMax: Int
    private let idleTimeout: Duration
    private var connections: [DNSConnection] = []
    /// The listener stays readable while the process has no free descriptor, so it is left alone until then.
    private var acceptsAt = Duration.zero
    private var shouldWait: @Sendable () -> Bool = { false }

    private let query = UnsafeMutableRawBufferPointer.allocate(byteCount: DNSQuery.sizeMax, alignment: 16)
    private let control = UnsafeMutableRawBufferPointer.allocate(byteCount: 128, alignment: 16)
    private let client = UnsafeMutablePointer<sockaddr_storage>.allocate(capacity: 1)
    private let vector = UnsafeMutablePointer<iovec>.allocate(capacity: 1)

    /// The responder then belongs to this object.
    init(listeners: [(udp: DNSSocket, tcp: DNSSocket)], responder: DNSResponder, idleTimeout: Duration = .seconds(10)) throws(DNSSocket
        .Failure)
    {
        (self.listeners, self.responder, self.idleTimeout) = (listeners, responder, idleTimeout)
        // Most descriptors must remain for gossip.
        let descriptors = sysconf(Int32(_SC_OPEN_MAX))
        self.connectionCountMax = descriptors > 0 ? min(128, max(4, descriptors / 8)) : 128
        self.client.initialize(to: sockaddr_storage())
        self.vector.initialize(to: iovec())
        self.stopSignal = try DNSSocket.pair()
    }

    deinit {
        self.query.deallocate()
        self.control.deallocate()
        self.client.deallocate()
        self.vector.deallocate()
    }

    /// Queries stay in the sockets' buffers while `shouldWait` returns true.
    func start(shouldWait: @escaping @Sendable () -> Bool) throws(DNSSocket.Failure) {
        self.shouldWait = shouldWait
        #if canImport(Glibc)
            var thread = pthread_t()
        #else
            var thread: pthread_t?
        #endif
        let held = Unmanaged.passRetained(self)
        let failure = pthread_create(
            &thread,
            nil,
            { user in
                pthread_detach(pthread_self())
                // The cast is needed because this parameter is an optional on only some systems.
                guard let user = user as UnsafeMutableRawPointer? else { return nil }
                Unmanaged<DNSLoop>.fromOpaque(user).takeRetainedValue().run()
                return nil
            },
            held.toOpaque()
        )
        guard failure != 0 else { return }
        held.release()
        throw DNSSocket.Failure(number: failure)
    }

    /// Returns when the thread answers no more, also in a task that is cancelled.
    func stop() async {
        shutdown(self.stopSignal.sender.descriptor, Int32(SHUT_WR))
        await Task { _ = await self.hasEnded.value() }.value
    }

    private func run() {
        let start = ContinuousClock.now
        var polled: [pollfd] = []
        var now = Duration.zero
        while true {
            let isAccepting = now >= self.acceptsAt
            polled.removeAll(keepingCapacity: true)
            polled.append(pollfd(fd: self.stopSignal.receiver.descriptor, events: Int16(POLLIN), revents: 0))
            for (udp, tcp) in self.listeners {
                polled.append(pollfd(fd: udp.descriptor, events: Int16(POLLIN), revents: 0))
                polled.append(pollfd(fd: isAccepting ? tcp.descriptor : -1, events: Int16(POLLIN), revents: 0))
            }
            let firstConnection = polled.count
            for connection in self.connections {
                polled.append(pollfd(fd: connection.socket.descriptor, events: Int16(connection.isWriting ? POLLOUT : POLLIN), revents: 0))
            }
            let milliseconds: Int32 = isAccepting && self.connections.isEmpty ? -1 : 250
            if poll(&polled, nfds_t(polled.count), milliseconds) < 0, errno != EINTR { usleep(10_000) }
            while polled[0].revents == 0, self.shouldWait() { _ = poll(&polled, 1, 10) }
            now = ContinuousClock.now - start
            if polled[0].revents != 0 { break }
            for (place, listener) in self.listeners.enumerated() where polled[1 + 2 * place].revents != 0 {
                self.serveDatagrams(of: listener.udp, now: now)
            }
            // Backwards, so that a removal moves no connection that is still to come.
            for (place, connection) in self.connections.enumerated().reversed() {
                let isOpen = polled[firstConnection + place].revents == 0 || connection.serve(with: self.responder, now: now)
                if !isOpen || now - connection.activeAt >= self.idleTimeout { self.connections.remove(at: place) }
            }
            for (place, listener) in self.listeners.enumerated() where polled[2 + 2 * place].revents != 0 {
                self.accept(from: listener.tcp, now: now)
            }
        }
        self.connections = []
        self.hasEnded.fulfill(())
    }

    private func serveDatagrams(of udp: DNSSocket, now: Duration) {
        let second = now.components.seconds
        for _ in 0..<Self.datagramsPerTurn {
            self.vector.pointee = iovec(iov_base: self.query.baseAddress, iov_len: self.query.count)
            var header = msghdr()
            (header.msg_name, header.msg_namelen) = (UnsafeMutableRawPointer(self.client), socklen_t(MemoryLayout<sockaddr_storage>.size))
            (header.msg_iov, header.msg_iovlen) = (self.vector, 1)
            (header.msg_control, header.msg_controllen) = (self.control.baseAddress, numericCast(self.control.count))
            let size = recvmsg(udp.descriptor, &header, 0)
            guard size >= 0 else { return }
            let message = UnsafeRawBufferPointer(rebasing: self.query[..<size])
            let client = DNSAddress.of(&self.client.pointee).address
            guard let response = self.responder.respond(to: message, from: client, over: .udp, second: second) else { continue }
            // The packet information goes back as it came, and so selects the source address. For IPv4 it would also select the
            // interface, whose index is its first field; the routing table must do that.
            if header.msg_controllen == 0 {
                header.msg_control = nil
            } else if self.control.load(as: cmsghdr.self).cmsg_level == Int32(IPPROTO_IP) {
                self.control.storeBytes(of: 0, toByteOffset: MemoryLayout<cmsghdr>.size, as: UInt32.self)
            }
            self.vector.pointee = iovec(iov_base: UnsafeMutableRawPointer(mutating: response.baseAddress), iov_len: response.count)
            // A response that cannot be sent now is lost like any datagram, and the client asks again.
            _ = sendmsg(udp.descriptor, &header, 0)
        }
    }

    private func accept(from tcp: DNSSocket, now: Duration) {
        for _ in 0..<Self.connectionsPerTurn {
            do {
                let (socket, client) = try tcp.nextConnection()
                // At the limit, close the longest idle connection. Refusing the new one would let idle clients block all others.
                if self.connections.count >= self.connectionCountMax,
                    let idlest = self.connections.indices.min(by: { self.connections[$0].activeAt < self.connections[$1].activeAt })
                {
                    self.connections.remove(at: idlest)
                }
                self.connections.append(DNSConnection(socket: socket, client: client, now: now))
            } catch {
                if [EMFILE, ENFILE, ENOBUFS, ENOMEM].contains(error.number) { self.acceptsAt = now + .milliseconds(250) }
                return
            }
        }
    }
}
