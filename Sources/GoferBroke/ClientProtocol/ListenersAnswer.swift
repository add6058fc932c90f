// SPDX-License-Identifier: Apache-2.0
// The part of the answer to `info` that says where a node serves its clients.

/// Each port is the one that was bound. A listener that is off is absent.
package struct ListenersAnswer: Codable, Sendable, Hashable {
    /// The client port, as `HOST:PORT`.
    package var client: String?
    /// The URL of the web page and the HTTP API.
    package var http: String?
    /// Each address of the DNS server, as `HOST:PORT`.
    package var dns: [String]?
    /// The URL of the Consul API.
    package var consul: String?
}
