// SPDX-License-Identifier: Apache-2.0
// An element of the field `checks` of the verb `announce`.

package import GoferBrokeConfiguration

/// A check that a client asks for. It has no host, port or command, so it can test only the announced instance.
package enum AnnouncedCheck: Sendable, Hashable {
    /// Fails if the port refuses connections. A timeout counts as nothing, because a busy server may have a full backlog.
    case port
    case http(path: String, usesTLS: Bool)

    /// The failures in a row that withdraw the instance. One success offers it again.
    static let failures = 2
    private static let pathSizeMax = 1_024

    init(path: String, usesTLS: Bool) throws(ClientFailure) {
        let isVisible = path.utf8.allSatisfy { (0x21...0x7E).contains($0) && $0 != UInt8(ascii: "#") }
        guard isVisible, path.hasPrefix("/"), path.utf8.count <= Self.pathSizeMax else {
            let form = "begin with /, and have at most \(Self.pathSizeMax) ASCII characters without spaces or #"
            throw ClientFailure(.badRequest, "a health path must \(form), but it is \(path.clientQuoted)")
        }
        self = .http(path: path, usesTLS: usesTLS)
    }

    /// A closed port is found within a second.
    var interval: Duration { self == .port ? .milliseconds(500) : .seconds(2) }
    /// A server must be silent for two of these, so that a busy machine keeps its instances.
    var timeout: Duration { self == .port ? .seconds(1) : .seconds(5) }

    /// As the node runs it. The node's settings for checks do not apply, because they are chosen for the operator's services.
    package func check(host: String, port: UInt16) -> ServiceRegistration.Check {
        var check = ServiceRegistration.Check(.tcp(host: host, port: port))
        if case .http(let path, let usesTLS) = self { check.target = .http(host: host, port: port, path: path, usesTLS: usesTLS) }
        check.intervalMilliseconds = UInt32(self.interval.wholeMilliseconds)
        check.timeoutMilliseconds = UInt32(self.timeout.wholeMilliseconds)
        check.failures = Self.failures
        check.successes = 1
        check.hidesBody = true
        // A certificate rarely names the address, and the check sends no secret.
        check.verifiesTLS = false
        return check
    }
}

extension AnnouncedCheck: Codable {
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: JSONField.self)
        try fields.refuseFields(except: ["kind", "path"], hint: "a check takes kind and path, and always tests the announced instance")
        let kind = try fields.decode(String.self, forKey: JSONField("kind"))
        switch (kind, try fields.decodeIfPresent(String.self, forKey: JSONField("path"))) {
        case ("tcp", nil): self = .port
        case ("http", let path?), ("https", let path?): try self.init(path: path, usesTLS: kind == "https")
        default: throw ClientFailure(.badRequest, "a check's kind must be tcp without a path, or http or https with one")
        }
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .port: try ["kind": "tcp"].encode(to: encoder)
        case .http(let path, let usesTLS): try ["kind": usesTLS ? "https" : "http", "path": path].encode(to: encoder)
        }
    }
}
