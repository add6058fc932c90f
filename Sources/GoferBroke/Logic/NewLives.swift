// SPDX-License-Identifier: Apache-2.0
// Members that came back, until it is known where they are.

/// Members that came back, until it is known where they are.
///
/// A later generation is heard of before its record, and until that comes the member still has the address of its former life.
/// The detector has to know at once; everybody else is told of the restart when the record is there.
struct NewLives: Sendable {
    private var names: Set<NodeName> = []

    /// What others are to be told when the core tells `news` of `member`; nil: nothing yet.
    mutating func take(_ news: MemberNews, of member: Member) -> MemberNews? {
        let name = NodeName(member.name)
        guard member.status < .dead, news != .forgotten else {
            self.names.remove(name)
            return news
        }
        if news == .restarted {
            self.names.insert(name)
            return nil
        }
        guard self.names.contains(name) else { return news }
        guard news == .updated, !member.awaitsRecord else { return nil }
        self.names.remove(name)
        return .restarted
    }
}
