// SPDX-License-Identifier: Apache-2.0
// What the client door asks of a node: a protocol, so that the door can be tested without one.

/// Waits for the next element of a stream; nil when the task is cancelled or the node stops. The node is not kept alive.
package typealias ClientItems = @Sendable () async throws(ClientFailure) -> ClientItem?

/// What the client door asks of a node.
package protocol ClientBackend: AnyObject, Sendable {
    /// Who is in the cluster.
    func clientMembers() -> MembersAnswer
    /// The same with at most one member; `node` nil means this node.
    func clientMember(node: String?) -> MembersAnswer
    /// One value; `node` nil means this node.
    func clientValue(node: String?, group: DeltaLabel, key: DeltaLabel) throws(ClientFailure) -> DeltaAnswer
    /// Sets an own value, and answers as it stands then.
    func clientSet(
        group: DeltaLabel,
        key: DeltaLabel,
        type: DeltaValueType,
        bytes: [UInt8],
        timeToLive: Duration?,
        isOrdered: Bool
    ) async throws(ClientFailure) -> DeltaAnswer
    /// Deletes an own value.
    func clientDelete(group: DeltaLabel, key: DeltaLabel) async throws(ClientFailure) -> KeyAnswer
    /// The node and its counters; `started` is when it was made.
    func clientInfo(started: ClientTime, uptime: Duration) async -> InfoAnswer
    /// The TLS status that each member has published.
    func clientSecurity() -> SecurityAnswer
    /// What is known about a member, and why.
    func clientExplanation(of node: String) throws(ClientFailure) -> ExplainAnswer
    /// The cluster configuration in force.
    func clientConfiguration() -> ConfigurationAnswer
    /// Changes the cluster configuration for everyone.
    func clientConfigure(key: String, text: String) async throws(ClientFailure) -> ConfigurationSetAnswer
    /// The answer to a request to leave.
    func clientLeaveAnswer() -> LeaveAnswer
    /// Leaves the cluster.
    func clientLeave() async
    /// Changes of values. While nobody asks for the next, what waits is bounded, and a loss is told.
    /// While the next one is awaited, the node may send elements to `stream` itself.
    func clientWatch(group: DeltaLabel?, key: DeltaLabel?, stream: ClientStream?) -> ClientItems
    /// The same for what happens in the cluster.
    func clientEvents() -> ClientItems
    /// The current values, sorted. The stream ends after the last one.
    func clientList(owner: String?, group: DeltaLabel?, key: DeltaLabel?) -> ClientItems
    /// The node's log from `level` up.
    func clientLog(level: String?) throws(ClientFailure) -> ClientItems
    /// Dials addresses and waits for the outcome of each.
    func clientJoin(addresses: [String], timeout: Duration) async throws(ClientFailure) -> JoinAnswer
    /// Removes a dead or departed member from every node.
    func clientForget(_ node: String) async throws(ClientFailure) -> ForgetAnswer
    /// Makes every node stop counting the members that it no longer lists. Returns how many this node was missing.
    func clientForgetMissing() throws(ClientFailure) -> Int
    /// Whether the node stores its own values.
    var clientHasDataDirectory: Bool { get }
    /// Returns when the latest own change of this key is on disk.
    func clientSync(group: DeltaLabel, key: DeltaLabel) async throws(ClientFailure)
    /// Serves the verbs for tags, calls and shared values.
    var clientMessaging: ClientMessaging { get }
    /// Sends an answer. Never waits: throws `queueFull` where the client reads too slowly, `closed` where it has gone.
    func sendToClient(link: UInt64, requestID: UInt32, payload: [UInt8], isLast: Bool) throws(GoferBrokeError)
}
