// SPDX-License-Identifier: Apache-2.0
// The metrics and problems of a cache.

import GoferBroke

extension ClusterCache {
    var metrics: [MetricFamily] {
        let counts = self.statistics
        let figures: [(name: String, kind: MetricFamily.Kind, help: String, value: Int)] = [
            ("reads", .counter, "Reads on this node.", counts.reads),
            ("local_hits", .counter, "Reads that were answered from this node's memory.", counts.localHits),
            ("refused_reads", .counter, "Reads that failed because this node or the owner had no room.", counts.refusedReads),
            ("fetches", .counter, "Values that were fetched from their owner.", counts.fetches),
            ("deferred_fetches", .counter, "Requests to an owner that found no room and had to wait.", counts.deferredFetches),
            ("owner_failures", .counter, "Fetches that got no usable answer from the owner.", counts.ownerFailures),
            ("handovers", .counter, "Values that were taken over from their previous owner.", counts.handovers),
            ("loads", .counter, "Calls of the loader.", counts.loads),
            ("failed_loads", .counter, "Calls of the loader that failed or timed out.", counts.failedLoads),
            ("evictions", .counter, "Entries that were dropped to make room.", counts.evictions),
            ("flushes", .counter, "Times that the cache was emptied after missed invalidations.", counts.flushes),
            ("pending_keys", .gauge, "Loads and fetches that this node's reads have started and that have not ended.", counts.pendingKeys),
            ("running_loads", .gauge, "Loads that run on this node, for any member.", counts.runningLoads),
            ("entries", .gauge, "Entries that this node holds.", counts.entries),
            ("bytes", .gauge, "The size of the entries, as byteLimit counts it.", counts.bytes),
            ("invalidations", .gauge, "Invalidations that are remembered one by one.", counts.invalidations),
        ]
        return figures.map { name, kind, help, value in
            let sample = MetricFamily.Sample(Double(value), labels: ["name": self.name])
            return MetricFamily(name: "cache_\(name)", kind: kind, help: help, samples: [sample])
        }
    }

    func reportRefusedReads(_ count: Int) {
        self.runtime.report(
            Problem.Code(rawValue: "cache_overloaded"),
            message: "A cache refuses reads, because too many keys are being loaded at once.",
            detail: "\(self.label): \(count) reads in the last second; concurrentLoadLimit is \(self.options.concurrentLoadLimit)",
            advice: "Check whether the loader's source is slow. Read fewer cold keys at once, or raise concurrentLoadLimit on all members.",
            quietTime: .seconds(60)
        )
    }

    func reportOverflow() {
        self.runtime.report(
            Problem.Code(rawValue: "cache_invalidation_limit"),
            message: "A cache has more invalidations than it can remember, so a member that misses one empties its cache.",
            detail: "\(self.label): the limits are \(self.options.invalidationLimit) keys and \(InvalidationLog.originCountMax) processes",
            advice: "Raise invalidationLimit, shorten timeToLive, or invalidate fewer keys from fewer processes.",
            quietTime: self.options.timeToLive
        )
    }

    func reportUnpublished(_ error: GoferBrokeError) {
        self.runtime.report(
            Problem.Code(rawValue: "cache_not_published"),
            message: "A cache cannot publish its tag or its digest, so invalidations may arrive late or not at all.",
            detail: "\(self.label): \(error)",
            advice: "Delete a tag or a key of this node. The cache needs one of each.",
            quietTime: .seconds(5)
        )
    }
}
