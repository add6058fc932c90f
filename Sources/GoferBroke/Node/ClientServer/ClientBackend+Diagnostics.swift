// SPDX-License-Identifier: Apache-2.0
// How a node sends its log, its problems and the TLS status of the members to clients.

internal import Logging

#if canImport(FoundationEssentials)
    internal import FoundationEssentials
#else
    internal import Foundation
#endif

extension GossipNode {
    package func clientSecurity() -> SecurityAnswer {
        SecurityAnswer(cluster: self.cluster, selfName: self.name, members: self.memberSecurity)
    }

    package func clientLog(level name: String?) throws(ClientFailure) -> ClientItems {
        let name = name ?? Logger.Level.info.rawValue
        guard let level = Logger.Level(rawValue: name) else {
            let levels = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
            throw ClientFailure(.badRequest, "unknown log level \(name.clientQuoted); the levels are \(levels)")
        }
        let reader = self.logEntries(level: level).makeAsyncIterator().reader
        // The first element lets a client know from when on it misses nothing.
        let start = LogAnswer(time: ClientTime.now().description, level: level.rawValue, message: "monitoring started", metadata: [:])
        let next = Mutex<ClientItem?>(ClientItem("started", start))
        return {
            if let item = next.withLock({ $0.take() }) { return item }
            guard let entry = await reader.mailbox.next() else { return nil }
            let item = ClientItem("log", LogAnswer(entry))
            guard entry.droppedCount > 0 else { return item }
            next.withLock { $0 = item }
            var lag = EventAnswer(time: ClientTime(entry.time))
            lag.count = entry.droppedCount
            return ClientItem("lagged", lag)
        }
    }
}

extension LogAnswer {
    fileprivate init(_ entry: GossipNode.LogEntry) {
        self.init(time: ClientTime(entry.time).description, level: entry.level.rawValue, message: entry.message, metadata: entry.metadata)
    }
}

extension ProblemAnswer {
    init(_ problem: Problem) {
        self.init(
            code: problem.code.rawValue,
            severity: problem.severity.rawValue,
            summary: problem.summary,
            advice: problem.advice,
            since: ClientTime(problem.since).description
        )
    }
}

extension ClientTime {
    init(_ date: Date) {
        self.init(milliseconds: Int64(exactly: (date.timeIntervalSince1970 * 1_000).rounded(.down)) ?? 0)
    }
}
