// SPDX-License-Identifier: Apache-2.0
// What `gofer node` adds to the verbs of a node.

package import GoferBrokeConfiguration

/// Runs checks, and serves `gofer services`. ``Requests`` describes the arguments. It throws ``GoferBrokeError`` or ``ClientFailure``.
package protocol ClientAgent: AnyObject, Sendable {
    associatedtype Answer: Encodable & Sendable

    /// Throws `check_refused` unless the node may and can connect to the instance.
    func requireReachable(_ instance: ServiceRegistration) async throws(ClientFailure)

    func add(_ instances: [ServiceRegistration]) async throws -> Answer
    func remove(_ names: [String]) async throws -> Answer
    func changeDrains(of names: [String], isDrain: Bool) async throws -> Answer
    func report(_ report: HealthReport, of id: String, check: String?) async throws -> Answer
    func awaitChange(of names: [String], on member: String, isDrain: Bool) async throws -> Answer
    func outputs(of names: [String]) async throws -> Answer
}

extension GossipNode {
    /// For a standalone node. Requests for the agent wait until this call. The node does not keep it alive.
    package func attach(_ agent: any ClientAgent) {
        self.clientDoor.dispatcher.attach(agent)
    }
}
