// SPDX-License-Identifier: Apache-2.0
// Serves get, set and delete of own and shared values, and the changes of watches on the loop's thread, without a hand-off.
//
// Whatever is not simple is declined unchanged and takes the event queue to ClientDoor, which also words the errors.
// docs/internals/decisions/0022-client-fast-path.md has the reasons.

/// It does not hold the `GossipNode`: releasing the last reference would run the application's deinitializers on the loop.
final class ClientFastPath: LoopServing {
    /// Larger values would keep the loop from the node's links for too long.
    static let valueSizeMax = 4_096

    private let handle: NodeHandle
    private let door: ClientDoor
    private let hub: Hub
    private let writer: LoopWriter

    init(writer: LoopWriter, door: ClientDoor, hub: Hub) {
        self.handle = writer.handle
        self.door = door
        self.hub = hub
        self.writer = writer
    }

    // MARK: Requests

    func serve(_ request: ClientRequest, queuedCount: UInt64) -> Bool {
        guard self.door.isNext(request, queuedCount: queuedCount), let payload = self.answer(request) else { return false }
        do {
            try self.handle.sendToClient(link: request.link, requestID: request.requestID, payload: payload, isLast: true)
        } catch {
            if error.code == .queueFull { self.door.sendLater(payload, for: request) }
        }
        return true
    }

    private func answer(_ request: ClientRequest) -> [UInt8]? {
        request.payload.withUnsafeBufferPointer { bytes in
            if request.access == .readWrite, let set = PlainSet(payload: bytes) { return self.answer(set) }
            return SimpleRequest(payload: request.payload).flatMap { self.answer($0, access: request.access) }
        }
    }

    private func answer(_ set: PlainSet) -> [UInt8]? {
        guard self.writer.limits.allowsSet(group: set.group, keySize: set.key.count, valueSize: set.value.count),
            self.handle.ownType(otherThan: .string, group: set.group, key: set.key) == nil,
            let version = self.handle.writeOnLoop(set)
        else { return nil }
        return set.answer(node: self.handle.name, generation: self.handle.generation, version: version)
    }

    private func answer(_ message: SimpleRequest, access: ClientAccess) -> [UInt8]? {
        guard !message.hasOptions, let group = message.group, let key = message.key else { return nil }
        guard access == .readWrite || (try? message.typed.map(access.check)) != nil else { return nil }
        switch message.verb {
        case .get: return self.get(node: message.node, group: group, key: key)
        case .set:
            let type = message.type ?? .string
            let time = message.ttlMilliseconds.map { Duration.milliseconds($0) }
            guard let bytes = try? message.value?.bytes(of: type) else { return nil }
            return self.writer.set(group: group, key: key, type: type, bytes: bytes, expiresAfter: time)?.json()
        case .delete: return self.writer.delete(group: group, key: key)?.json()
        case .sharedGet:
            // The answer for a missing key may have to wait for former members.
            let entry = self.handle.sharedValue(SharedName(group: group, key: key), sizeMax: Self.valueSizeMax)
            return entry.map { SharedValueAnswer($0).json() }
        case .sharedSet:
            let type = message.type ?? .string
            let time = message.ttlMilliseconds.map { Duration.milliseconds($0) }
            guard let bytes = try? message.value?.bytes(of: type) else { return nil }
            return self.write(SharedWrite(SharedName(group: group, key: key), value: (type, bytes), timeToLive: time))
        case .sharedDelete: return self.write(SharedWrite(SharedName(group: group, key: key), value: nil))
        default: return nil
        }
    }

    /// A refusal is answered here, because the core has counted it and the request's event is no longer valid.
    private func write(_ write: SharedWrite) -> [UInt8]? {
        do throws(GoferBrokeError) {
            return try self.writer.write(write)?.json()
        } catch {
            return (try? ClientJSON.encode(ClientFailure(error))) ?? []
        }
    }

    private func get(node: String?, group: DeltaLabel, key: DeltaLabel) -> [UInt8]? {
        guard self.handle.valueSize(group: group, key: key, from: node ?? self.handle.name) <= Self.valueSizeMax else { return nil }
        do {
            return try self.handle.clientValue(node: node, group: group, key: key).json()
        } catch {
            return try? ClientJSON.encode(error)
        }
    }

    // MARK: Changes

    /// Whether a change can go directly to watchers without overtaking an earlier one. The core has checked that its queue holds none. A
    /// change that has left that queue is still with the event thread, which this checks, or already in the hub.
    var wantsChanges: Bool { self.hub.watchFeeds.hasWatchers && !self.handle.isPumping }

    func isWatched(lane: DeltaLane, group: DeltaLabel, key: DeltaLabel) -> Bool {
        self.hub.isWatched(lane: lane, group: group, key: key)
    }

    func serve(_ news: DeltaNews) -> Bool {
        // NodeLogic must see values that expire, to report that after their owner has gone.
        news.delta?.timeToLive == nil && self.hub.tellWithoutWaiting(news)
    }

    func serve(changeOf name: SharedName) -> Bool {
        self.hub.tellWithoutWaiting(name)
    }
}
