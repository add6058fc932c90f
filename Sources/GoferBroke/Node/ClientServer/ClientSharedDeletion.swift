// SPDX-License-Identifier: Apache-2.0
// How a node deletes the shared values of a group or of a key prefix.

extension ClientMessaging {
    /// Deletions are confirmed in rounds, because open calls are limited and a deletion that has been purged cannot be confirmed.
    private static let deletionsPerRound = 64

    /// Serves `shared_delete_many`.
    func deleteShared(_ message: ClientRequestMessage) async throws(ClientFailure) -> SharedDeletionAnswer {
        let (group, prefix) = (message.group?.label ?? "", message.prefix?.label.bytes)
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
                let round = keys[start...].prefix(Self.deletionsPerRound)
                for key in round {
                    _ = try await self.change(SharedWrite(SharedName(group: group, key: key), value: nil), sync: false)
                    answer.deleted += 1
                }
                await Task.yield()
                guard let wait = message.wait, answer.receipt?.complete != false else { continue }
                for receipt in await self.receipts(group: group, keys: round, wait: wait, timeout: timeout) {
                    answer.receipt = try receipt.get().combined(with: answer.receipt)
                }
                // The remaining rounds do not wait, so no member will have confirmed every deletion.
                if answer.receipt?.complete == false, answer.deleted < keys.count { answer.receipt?.confirmed = [] }
            }
            if message.sync == true { try await self.sync(isShared: true) }
        } catch {
            throw ClientFailure(error.code, "deleted \(answer.deleted) of \(keys.count) shared values; \(error.message)")
        }
        return answer
    }

    private func sharedKeys(group: DeltaLabel, prefix: [UInt8]) throws(ClientFailure) -> [DeltaLabel] {
        let node = try self.node()
        do {
            if let keys = try node.sharedKeys(group: group, prefix: prefix) { return keys }
        } catch {
            throw ClientFailure(error)
        }
        throw Self.notSynced(node.name, so: "it may not know all the keys, and nothing was deleted")
    }

    /// Each key needs its own receipt, because shared writes can reach a member in any order.
    private func receipts(
        group: DeltaLabel,
        keys: ArraySlice<DeltaLabel>,
        wait: ClientWait,
        timeout: Duration
    ) async -> [Result<ReceiptAnswer, ClientFailure>] {
        await withTaskGroup(of: Result<ReceiptAnswer, ClientFailure>.self) { tasks in
            for key in keys {
                tasks.addTask {
                    do throws(ClientFailure) {
                        return .success(try await self.receipt(of: .sharedDelete, group: group, key: key, wait: wait, timeout: timeout))
                    } catch {
                        return .failure(error)
                    }
                }
            }
            var results: [Result<ReceiptAnswer, ClientFailure>] = []
            for await result in tasks { results.append(result) }
            return results
        }
    }
}
