// SPDX-License-Identifier: Apache-2.0
// Serves a `set` that has a condition, on which a client's `update` rests.

extension ClientMessaging {
    /// Compares and sets in one step, among the conditional sets and the node's own calls of `update`.
    func replace(
        _ message: Requests.SetValue,
        group: DeltaLabel,
        key: DeltaLabel,
        with value: (type: DeltaValueType, bytes: [UInt8]),
        timeToLive: Duration?
    ) async throws(ClientFailure) -> DeltaAnswer {
        guard message.ordered != true, message.ifBytes == nil || message.ifAbsent != true else {
            throw ClientFailure(.badRequest, "set takes only one of \"if_bytes\", \"if_absent\" and \"ordered\"")
        }
        let node = try self.node()
        let (type, bytes) = value
        let isSet: Bool
        do {
            isSet = try await node.set(
                group: group,
                key: key,
                type: type,
                bytes: bytes,
                expiresAfter: timeToLive,
                ifStill: message.ifBytes?.bytes
            )
        } catch {
            throw ClientFailure(error)
        }
        guard isSet else { throw ClientFailure(.changed, "nothing was set, because the key has changed; read it again") }
        return DeltaAnswer(node.handle.unversionedDelta(group: group, key: key, type: type, bytes: bytes, timeToLive: timeToLive))
    }
}
