// SPDX-License-Identifier: Apache-2.0
// Stopping a file store, and its metrics.

internal import GoferBroke

extension FileStore {
    /// The default of `LeaveTimeout`.
    private static let handOverTimeMax = Duration.seconds(5)

    /// Stops the store while its node keeps running. Calling it again only waits for that.
    ///
    /// The store first finishes its uploads as for a leave, for at most 5 s. Then the node no longer counts as a holder, ``changes``
    /// ends, ``files`` is empty, and running and later calls throw `closed`. The stored files stay, and a new store can use the same
    /// prefix and folder.
    public func stop() async {
        let isFirst = self.state.withLock { state -> Bool in
            defer { state.isStopping = true }
            return !state.isStopping
        }
        if isFirst {
            // In a task of its own, so that a cancelled caller does not leave the store half stopped.
            self.runtime.spawn {
                await self.handOver()
                await self.shutDown()
                self.stopped.fulfill(())
            }
        }
        await self.stopped.value()
    }

    func handOver() async {
        guard !self.isStopped else { return }
        _ = await self.runtime.withTimeout(Self.handOverTimeMax) { await self.finishUploads() }
    }

    private func shutDown() async {
        self.state.withLock { $0.isStopped = true }
        await self.tasks.cancel()
        // Nothing may touch the folder once another store can open it.
        _ = await self.enqueue {}.value()
        await self.tasks.cancel()
        let (entries, uploads) = self.state.withLock { ($0.entries, Array($0.uploadSizes.keys)) }
        try? await self.disk.run { uploads.forEach(FileFolder.delete) }
        // The records stay in gossip, so that an older revision does not come back.
        for entry in entries where entry.record.isHeld {
            try? await self.gossip(entry.record.with(.absent), for: entry.name)
        }
        let (service, metrics) = self.state.withLock { ($0.service.take(), $0.metrics.take()) }
        metrics?.remove()
        service?.cancel()
    }

    var isStopped: Bool { self.state.withLock { $0.isStopped } }

    /// Runs the body of a public function, and names that function's operation in its error.
    func perform<Value>(_ operation: String, _ body: () async throws -> Value) async throws(GoferBrokeError) -> Value {
        do {
            guard !self.isStopped else { throw GoferBrokeError.fileClosed }
            return try await body()
        } catch {
            var failure = self.isStopped ? .fileClosed : GoferBrokeError(file: error)
            failure.operation = operation
            throw failure
        }
    }

    var metrics: [MetricFamily] {
        let state = self.state.withLock { $0 }
        let (records, counts) = (state.entries.map(\.record), state.statistics)
        let figures: [(name: String, kind: MetricFamily.Kind, help: String, value: Int)] = [
            ("complete", .gauge, "Files whose newest version is complete on this node.", records.count { $0.state == .complete }),
            ("partial", .gauge, "Files that this node has begun to fetch.", records.count { $0.state == .partial }),
            ("previous", .gauge, "Replaced versions that this node keeps.", state.entries.count { $0.previous != nil }),
            ("failing", .gauge, "Files whose last fetch or update failed.", state.failures.count),
            ("downloads", .gauge, "Running downloads.", state.downloads.count),
            ("used_bytes", .gauge, "Bytes that count towards the quota.", state.usedSize),
            ("quota_bytes", .gauge, "The most bytes that this node stores.", self.options.quota),
            ("sent_bytes", .counter, "Bytes of pieces sent to other members.", counts.bytesSent),
            ("received_bytes", .counter, "Bytes of intact pieces received.", counts.bytesReceived),
            ("damaged_pieces", .counter, "Received pieces that did not match their hash.", counts.damagedPiecesReceived),
            ("failures", .counter, "Failed attempts to fetch or update a file.", state.failureCount),
        ]
        return figures.map { name, kind, help, value in
            let sample = MetricFamily.Sample(Double(value), labels: ["name": self.options.prefix])
            return MetricFamily(name: "files_\(name)", kind: kind, help: help, samples: [sample])
        }
    }
}
