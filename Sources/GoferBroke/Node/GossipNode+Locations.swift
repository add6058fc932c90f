// SPDX-License-Identifier: Apache-2.0
// Where a node serves its clients and stores its data, for the verb `info`.

package import GoferBrokeConfiguration

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension GossipNode {
    /// Records the addresses that the servers of `gofer node` have bound. Nil means that a server is off.
    package func recordListeners(http: Endpoint?, dns: [Endpoint]?, consul: Endpoint?) {
        func url(_ address: Endpoint?, usesTLS: Bool) -> String? {
            address.map { "\(usesTLS ? "https" : "http")://\($0)" }
        }
        let listeners = ListenersAnswer(
            http: url(http, usesTLS: self.nodeConfiguration.http.usesTLS),
            dns: dns?.map(\.description),
            consul: url(consul, usesTLS: self.nodeConfiguration.consul.usesTLS)
        )
        self.recordedListeners.withLock { $0 = listeners }
    }

    var clientListeners: ListenersAnswer {
        var listeners: ListenersAnswer = self.recordedListeners.withLock { $0 }
        listeners.client = self.clientPort.map { Endpoint(host: self.nodeConfiguration.host, port: $0).description }
        return listeners
    }

    static func absolutePath(_ path: String) -> String {
        guard path.utf8.first != UInt8(ascii: "/") else { return path }
        let folder = FileManager.default.currentDirectoryPath
        return folder == "/" ? "/\(path)" : "\(folder)/\(path)"
    }
}
