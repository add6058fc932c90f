// SPDX-License-Identifier: Apache-2.0
// What a process leaves for the next one at an announced restart: a StoredLine in JSON, which one start uses up.

internal import GoferBroke
internal import GoferBrokeConfiguration
internal import Logging
internal import SystemPackage

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

struct HandOver: Codable, Sendable {
    /// What the checks have found out about an instance.
    struct Instance: Codable, Sendable {
        var service: String
        var address: String?
        var port: UInt16
        var isOffered: Bool
        /// These two are by the check's id.
        var health: [String: String] = [:]
        var output: [String: String] = [:]

        init(_ instance: ServiceInstance) {
            (self.service, self.address, self.port) = (instance.service, instance.address, instance.port)
            self.isOffered = instance.health.isOffered
            for check in instance.checks { (self.health[check.id], self.output[check.id]) = (check.health.rawValue, check.output) }
        }

        /// An offered instance stays offered until its new checks fail. A result says nothing about another endpoint.
        func pass(to definition: inout ServiceDefinition) {
            guard self.address == definition.address, self.port == definition.port else { return }
            for (index, check) in definition.checks.enumerated() {
                let known = [ServiceInstance.Health.healthy, .warning, .failing].first { $0.rawValue == self.health[check.id] }
                definition.checks[index].health = known ?? (self.isOffered ? .healthy : .starting)
                definition.checks[index].output = self.output[check.id] ?? ""
            }
        }
    }

    var changes: ServiceChanges
    /// By id.
    var instances: [String: Instance]
    /// The service tags that clients have set.
    var tags: [String: String]
    /// In nanoseconds since the machine started.
    var deadline: UInt64
    /// The instances that clients hold.
    var announced: [AnnouncedInstance]?

    /// Only this node may take the file, and only until the machine restarts.
    private static func header(for node: GossipNode) throws -> [UInt8] {
        #if canImport(Darwin)
            var (boot, size) = ([UInt8](repeating: 0, count: 64), 64)
            guard sysctlbyname("kern.bootsessionuuid", &boot, &size, nil, 0) == 0 else { throw Errno(rawValue: errno) }
        #else
            let boot = try LocalConfigurationFileSystem().contents(of: "/proc/sys/kernel/random/boot_id", limit: 64)
        #endif
        return Array("goferbroke-handover 1 \(String(decoding: boot.prefix(36), as: UTF8.self)) \(node.name)\n".utf8)
    }

    /// The node has exclusive use of its data directory and its socket. The previous process may have had only the socket.
    private static func paths(for node: GossipNode) -> [String] {
        let directory = node.nodeConfiguration.dataDirectory
        return [directory.isEmpty ? nil : directory + "/handover", node.clientSocketPath.map { $0 + ".handover" }].compactMap { $0 }
    }

    func write(for node: GossipNode) throws {
        guard let path = Self.paths(for: node).first else {
            throw ClientFailure(.failed, "the node has no data directory and no client socket")
        }
        unlink(path)
        // The socket's folder may be open to other users, so this must not follow a link.
        let bytes = try Self.header(for: node) + StoredLine.make(ClientJSON.encode(self))
        try DurableFile.write(bytes, to: path, options: [.create, .exclusiveCreate], sync: false)
    }

    static func delete(for node: GossipNode) {
        for path in self.paths(for: node) { unlink(path) }
    }

    /// Returns the file's contents if they still count.
    static func read(for node: GossipNode) -> HandOver? {
        var status = stat()
        guard let path = self.paths(for: node).first(where: { lstat($0, &status) == 0 }) else { return nil }
        let isOwn = status.st_mode & S_IFMT == S_IFREG && status.st_uid == geteuid() && status.st_mode & 0o002 == 0
        let bytes = isOwn ? try? LocalConfigurationFileSystem().contents(of: path, limit: ServiceFile.sizeMax) : nil
        guard let bytes, let header = try? self.header(for: node),
            let found: HandOver = ServiceFile.decode(bytes, after: header), found.changes.isValid, CoreClock.nanoseconds < found.deadline
        else {
            node.logger.notice("ignoring a hand-over that is too old, damaged or not this node's", metadata: ["path": "\(path)"])
            return nil
        }
        node.logger.info("took over the services of the previous process", metadata: ["instances": "\(found.instances.count)"])
        return found
    }
}
