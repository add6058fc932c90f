// SPDX-License-Identifier: Apache-2.0
// The folder where nodes of a user put their client sockets, and the names in it.

internal import GoferBroke
internal import GoferBrokeAgent

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

extension SocketFolder {
    /// The path of a node's socket: `CLUSTER.NODE.sock`, or a hash of that where no file could be called so, or two nodes could.
    func socketPath(cluster: String, node: String) throws(CommandFailure) -> String {
        guard let path = self.fittingPath(cluster: cluster, node: node) else {
            throw CommandFailure(
                .failed,
                .failed,
                "the socket folder \(self.path.quoted) is too long: a socket's path has at most \(SocketFolder.pathSizeMax) bytes; "
                    + "give --client-socket"
            )
        }
        return path
    }

    // MARK: On disk

    /// Makes the folder where it is not there, and makes sure that nobody else can put sockets into it.
    func prepare() throws(CommandFailure) {
        if let reason = self.create() {
            throw CommandFailure(.failed, .failed, "cannot make the socket folder \(self.path.quoted): \(reason); give --client-socket")
        }
        if let problem = self.problem() {
            throw CommandFailure(.failed, .failed, "the socket folder \(self.path.quoted) \(problem); fix that, or give --client-socket")
        }
    }

    /// Removes the sockets in the folder, and the folder itself where nothing else is in it.
    func remove() {
        for socket in self.sockets() { unlink(socket) }
        rmdir(self.path)
    }
}
