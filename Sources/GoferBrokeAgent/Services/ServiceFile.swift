// SPDX-License-Identifier: Apache-2.0
// The file `services` in the data directory: the line "goferbroke-services VERSION", and a StoredLine with ServiceChanges in JSON.

internal import Dispatch
internal import GoferBroke
internal import GoferBrokeConfiguration

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Keeps what `gofer services` changed, so that a restart neither loses a service nor ends a drain.
final class ServiceFile: Sendable {
    /// Room for the most instances of the largest size, even if JSON escapes every byte.
    static let sizeMax = 128 << 20

    private let directory: String
    private let queue = DispatchQueue(label: "gofer.services")
    private let stored: Mutex<ServiceChanges>

    /// Reads the file. A node does not start with one that it cannot read, because it might offer a drained service.
    init(directory: String) throws(ClientFailure) {
        let path = directory + "/services"
        var changes = ServiceChanges()
        if access(path, F_OK) == 0 {
            guard let bytes = try? LocalConfigurationFileSystem().contents(of: path, limit: Self.sizeMax),
                let read: ServiceChanges = Self.decode(bytes, after: Self.header(1)) ?? Self.decode(bytes, after: Self.header(2)),
                read.isValid, bytes.starts(with: Self.header(read.version))
            else {
                let advice = "delete it to start without the services that were added or drained at run time"
                throw ClientFailure(.dataDirectory, "\(path.quoted) is unreadable, damaged or of a newer release; \(advice)")
            }
            changes = read
        }
        (self.directory, self.stored) = (directory, Mutex(changes))
    }

    private static func header(_ version: Int) -> [UInt8] { Array("goferbroke-services \(version)\n".utf8) }

    /// Nil unless the header is followed by an intact line.
    static func decode<Value: Decodable>(_ bytes: [UInt8], after header: [UInt8]) -> Value? {
        guard bytes.starts(with: header), StoredLine.isIntact(bytes.dropFirst(header.count).dropLast()) else { return nil }
        return try? ClientJSON.decode(Value.self, from: Array(bytes.dropFirst(header.count)))
    }

    var changes: ServiceChanges { self.stored.withLock { $0 } }

    /// Stores what `latest` returns when its turn comes, so that concurrent calls end with the newest state.
    func write(_ latest: @escaping @Sendable () -> ServiceChanges) async throws {
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            self.queue.async {
                continuation.resume(
                    with: Result {
                        let changes = latest()
                        guard changes != self.changes else { return }
                        try DurableFile.replace(
                            "services",
                            in: self.directory,
                            with: Self.header(changes.version) + StoredLine.make(ClientJSON.encode(changes))
                        )
                        self.stored.withLock { $0 = changes }
                    }
                )
            }
        }
    }
}
