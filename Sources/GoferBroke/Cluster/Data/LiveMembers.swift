// SPDX-License-Identifier: Apache-2.0
// The members that match a filter, as they change.

extension ClusterNode {
    /// The result of ``members(matching:)`` now, and again whenever a member's generation, status, address, tags or instances change it.
    ///
    /// On a node that is neither a ``GossipNode`` nor a simulated node, the sequence yields the current members and ends.
    public func liveMembers(matching filter: MemberFilter = .live) -> LiveMembers {
        // Every live view wakes at each member event, so one that selects no values serves as the signal.
        var none = filter
        none.names = []
        let source = (self as? any DataNode)?.liveSource(group: "tag", key: "tag", from: none)
        return LiveMembers(source: source) { self.members(matching: filter) }
    }
}

/// The members that match a filter, as ``ClusterNode/liveMembers(matching:)`` returns them.
///
/// The first element comes at once. Each element is the whole set, in the order of the names, and a slow consumer skips to the newest.
/// The sequence ends when the node stops or the task is cancelled.
public struct LiveMembers: AsyncSequence, Sendable {
    /// The whole current set.
    public typealias Element = [Member]

    let source: LiveSource?
    /// Returns nil at the end.
    let read: @Sendable () async -> [Member]?

    /// Begins to watch. Each iterator gets the current set first.
    public func makeAsyncIterator() -> AsyncIterator {
        AsyncIterator(read: self.read, feed: self.source?())
    }

    /// Watches for as long as it exists.
    public struct AsyncIterator: AsyncIteratorProtocol {
        let read: @Sendable () async -> [Member]?
        let feed: LiveFeed?
        var last: [Member]?

        /// Waits for a set that differs from the last one. Nil after the node has stopped or the task was cancelled.
        public mutating func next() async -> [Member]? {
            while await self.waitForChange(), let members = await self.read() {
                guard self.last?.elementsEqual(members, by: Self.isSame) != true else { continue }
                self.last = members
                return members
            }
            return nil
        }

        private func waitForChange() async -> Bool {
            guard let feed = self.feed else { return self.last == nil }
            guard await feed.signal.wait() else { return false }
            return await feed.read() != nil
        }

        private static func isSame(_ left: Member, _ right: Member) -> Bool {
            left.name.utf8.elementsEqual(right.name.utf8) && left.generation == right.generation && left.status == right.status
                && left.address == right.address && left.tags == right.tags
        }
    }
}
