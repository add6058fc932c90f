// SPDX-License-Identifier: Apache-2.0
// How a node deletes the shared values of a group or of a key prefix.

extension ClientMessaging {
    /// Deletions are confirmed in rounds, because a deletion that has been purged cannot be confirmed.
    private static let deletionsPerRound = 64

    /// Serves `shared_delete_many`.
    func deleteShared(_ message: Requests.SharedDeleteMany) async throws(ClientFailure) -> SharedDeletionAnswer {
        let group = message.group.label
        let prefix = message.prefix?.label.bytes
        guard !group.bytes.isEmpty else { throw ClientFailure(.badRequest, "the field \"group\" is empty") }
        guard message.all == true ? prefix == nil : prefix?.isEmpty == false else {
            throw ClientFailure(.badRequest, "shared_delete_many needs either a \"prefix\" that is not empty, or \"all\":true")
        }
        let timeout = try message.callTimeout()
        try await self.node().waitForFormerMembers()
        let keys = try self.sharedKeys(group: group, prefix: prefix ?? [])
        // This may be the retry of a deletion that the other members still lack.
        guard message.wait == nil || !keys.isEmpty else {
            throw ClientFailure(.notFound, "no shared value matches, so nothing was deleted and no member has confirmed anything")
        }
        var answer = SharedDeletionAnswer(group: ClientLabel(group))
        do throws(ClientFailure) {
            for start in stride(from: 0, to: keys.count, by: Self.deletionsPerRound) {
                let round = keys[start...].prefix(Self.deletionsPerRound).map { SharedName(group: group, key: $0) }
                try await self.delete(round, counting: &answer.deleted)
                guard let wait = message.wait, answer.receipt?.complete != false else { continue }
                let receipt = try await self.receipt(of: round[...], Confirmation(verb: .sharedDelete, wait: wait, timeout: timeout))
                answer.receipt = receipt.combined(with: answer.receipt)
                // The remaining rounds do not wait, so no member will have confirmed every deletion.
                if answer.receipt?.complete == false, answer.deleted < keys.count { answer.receipt?.confirmed = [] }
            }
            if message.sync == true { try await self.sync(isShared: true) }
        } catch {
            throw ClientFailure(error.code, "deleted \(answer.deleted) of \(keys.count) shared values; \(error.message)")
        }
        return answer
    }

    /// Summaries name deleted writes as ranges of ids. Deleting in the order of writing keeps those few, instead of one for each key.
    private func sharedKeys(group: DeltaLabel, prefix: [UInt8]) throws(ClientFailure) -> [DeltaLabel] {
        let node = try self.node()
        do {
            if let keys = try node.handle.sharedKeysByAge(group: group, prefix: prefix) { return keys }
        } catch {
            throw ClientFailure(error)
        }
        throw Self.notSynced(node.name, so: "it may not know all the keys, and nothing was deleted")
    }

    /// The deletions share one turn of the event loop, and so one frame to each member.
    private func delete(_ names: [SharedName], counting total: inout Int) async throws(ClientFailure) {
        let node = try self.node()
        let deleted = Mutex(0)
        defer { total += deleted.withLock { $0 } }
        do throws(GoferBrokeError) {
            try await node.changeOnLoop("delete shared values") { handle throws(GoferBrokeError) in
                for name in names.dropFirst(deleted.withLock { $0 }) {
                    try handle.writeShared(SharedWrite(name, value: nil))
                    deleted.withLock { $0 += 1 }
                }
            }
        } catch {
            throw ClientFailure(error)
        }
    }
}
