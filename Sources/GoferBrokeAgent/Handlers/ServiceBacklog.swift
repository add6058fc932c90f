// SPDX-License-Identifier: Apache-2.0
// The changes of service instances that wait for one handler.

internal import GoferBrokeConfiguration

/// Keeps the newest state of each instance until a run with it has completed.
struct ServiceBacklog {
    /// Above this many waiting instances, one that came and went unseen is left out, so that short-lived names cannot fill the memory.
    static let transientCountMax = 1_024
    /// The bytes of the ids in one run. Encoding can triple them, and Linux allows a variable 128 KiB.
    private static let idSizeMax = 32_768

    private struct Waiting {
        let number: UInt64
        let record: InstanceRecord
        /// Whether no run can have had the instance.
        let isNew: Bool
    }

    /// The services that the handler takes, in lower case. A nil element means all.
    private var names: Set<String?> = []
    private var waiting: [InstanceRecord.ID: Waiting] = [:]
    private var running: [InstanceRecord.ID: Waiting] = [:]
    /// The instances of interrupted runs. They wait for ``retry()`` or a newer state, so that they cannot hold up the others.
    private var interrupted: Set<InstanceRecord.ID> = []
    private var lastNumber: UInt64 = 0

    init(filters: Set<ScriptHandler.Filter>) {
        for case .service(let name) in filters {
            self.names.insert(name)
        }
    }

    var isUsed: Bool { !self.names.isEmpty }
    var count: Int { self.waiting.count }
    var hasInterrupted: Bool { !self.interrupted.isEmpty }
    var isFinished: Bool { self.waiting.isEmpty && self.running.isEmpty }

    func watches(_ service: String) -> Bool {
        self.names.contains(nil) || self.names.contains(service)
    }

    /// Whether the script has yet to finish a run about the instance.
    func owes(_ id: InstanceRecord.ID) -> Bool {
        self.waiting[id] != nil || self.running[id] != nil
    }

    /// `isNew` means that no script can have seen the instance.
    mutating func add(_ record: InstanceRecord, isNew: Bool) {
        guard self.watches(record.service) else { return }
        self.interrupted.remove(record.id)
        self.lastNumber += 1
        let isUnseen = self.waiting[record.id]?.isNew ?? isNew
        let isLeftOut = record.isGone && isUnseen && self.waiting.count > Self.transientCountMax
        self.waiting[record.id] = isLeftOut ? nil : Waiting(number: self.lastNumber, record: record, isNew: isUnseen)
    }

    /// Begins a run with the instances that have waited longest. ``finish(isComplete:)`` must follow before the next call.
    mutating func take() -> ScriptEvent? {
        let ready = self.waiting.filter { !self.interrupted.contains($0.key) }.values.sorted { $0.number < $1.number }
        var size = 0
        let batch = ready.prefix(HandlerBacklog.batchCountMax).map(\.record).prefix { record in
            size += record.id.instance.count
            return size <= Self.idSizeMax
        }
        for record in batch {
            self.running[record.id] = self.waiting.removeValue(forKey: record.id)
        }
        return batch.isEmpty ? nil : ScriptEvent(instances: Array(batch))
    }

    /// Ends the current run, if there is one, and returns its instances. Those of an incomplete run wait again.
    mutating func finish(isComplete: Bool) -> Set<HandlerSubject> {
        defer { self.running = [:] }
        // A script that never completes must not fill the memory with short-lived names.
        if !isComplete, self.interrupted.count < HandlerBacklog.transientCountMax {
            for (id, instance) in self.running where self.waiting[id] == nil {
                self.waiting[id] = Waiting(number: instance.number, record: instance.record, isNew: false)
                self.interrupted.insert(id)
            }
        }
        return Set(self.running.keys.map { .instance($0) })
    }

    /// Lets the instances of interrupted runs run again.
    mutating func retry() {
        self.interrupted = []
    }
}
