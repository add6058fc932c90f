// SPDX-License-Identifier: Apache-2.0
// Decides which members to ask while waiting for a file's holders, and when the wait ends.

internal import GoferBroke

/// The state of one wait for holders. It does no I/O.
struct HolderWait: Sendable {
    struct Progress: Sendable {
        let receipt: FileStore.HolderReceipt
        /// The members that should be fetching the file now.
        let toAsk: [String]

        var isOver: Bool { self.receipt.isComplete || self.toAsk.isEmpty }
    }

    /// The members that may be asked, in the order of preference.
    let candidates: [String]
    /// The number of holders that is needed, or nil for all candidates.
    let count: Int?
    /// Whether the candidates fetch the file without being asked.
    let isPinned: Bool
    /// From then on, the wait gives up on a member that cannot be asked and has not begun to fetch.
    var beginDeadline: Duration?
    private var refusals: [String: GoferBrokeError.Code] = [:]
    /// Members whose store does not know the request.
    private var released: Set<String> = []

    init(candidates: [String], count: Int?, isPinned: Bool) {
        self.candidates = candidates
        self.count = count
        self.isPinned = isPinned
    }

    mutating func note(_ result: Result<[UInt8], GoferBrokeError>, from member: String) {
        switch result {
        case .success(let bytes):
            let answer = bytes.first.flatMap(HoldAnswer.init) ?? .failed
            if answer == .noRoom || answer == .failed { self.refusals[member] = answer == .noRoom ? .diskFull : .inputOutput }
        case .failure(let error):
            if error.code == .handlerFailed { self.released.insert(member) }
            if error.code == .noHandler || error.code == .peerTooOld { self.refusals[member] = error.code }
        }
    }

    /// `holders` are those other than this node.
    func progress(of holders: [FileHolder], members: [Member], now: Duration) -> Progress {
        let confirmed = holders.filter(\.isComplete).map(\.name)
        let (complete, begun) = (Set(confirmed), Set(holders.map(\.name)))
        let live = Set(members.filter(MemberFilter.live.matches).map(\.name))
        var (open, tooOld, missing) = ([String](), [String](), [String: GoferBrokeError.Code]())
        for name in self.candidates where !complete.contains(name) {
            let refusal = self.refusals[name]
            let mayBegin = self.isPinned && self.beginDeadline.map { now < $0 } != false
            if refusal == .noHandler, !self.isPinned { continue }
            if refusal == .peerTooOld || (self.released.contains(name) && !begun.contains(name) && !mayBegin) {
                tooOld.append(name)
            } else if let code = live.contains(name) ? refusal : .memberDied {
                missing[name] = code
            } else {
                open.append(name)
            }
        }
        if let count, !self.isPinned {
            open = Array((open.filter(begun.contains) + open.filter { !begun.contains($0) }).prefix(max(count - confirmed.count, 0)))
        }
        missing.merge(open.map { ($0, .timedOut) }) { first, _ in first }
        let isComplete = self.count.map { confirmed.count >= $0 } ?? missing.isEmpty
        return Progress(
            receipt: .init(confirmed: confirmed, tooOld: tooOld.sorted(), missing: isComplete ? [:] : missing, isComplete: isComplete),
            toAsk: open
        )
    }
}
