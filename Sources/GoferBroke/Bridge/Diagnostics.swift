// SPDX-License-Identifier: Apache-2.0
// Traces, lane versions and token checks (diagnostics.h) as Swift values.

internal import CGoferBroke
internal import GoferBrokeMembership

/// The arrival of a trace mark at this node.
package struct TraceArrival: Sendable {
    let origin: String
    let mark: String
    /// The neighbour that sent it; nil at the origin.
    let parent: String?
    let isPulled: Bool
    /// In microseconds of ``CoreClock``.
    let time: UInt64
}

extension TraceArrival {
    init(_ event: gb_event) {
        let parent = event.accuser.len == 0 ? nil : event.accuser.text
        let isPulled = event.flags & GB_TRACE_IS_PULLED != 0
        self.init(origin: event.name.text, mark: event.text.text, parent: parent, isPulled: isPulled, time: event.time_us)
    }
}

/// The end of a test dial.
package struct DialResult: Sendable {
    let outcome: ProbeOutcome
    /// Set if TLS refused the dial.
    let refusal: RefusedConnection?
}

/// How much of one member's values and configuration entries a node has.
struct StateVersion: Codable, Sendable, Hashable {
    var generation: UInt64
    var user: UInt64
    var config: UInt64

    func isBehind(_ other: StateVersion) -> Bool {
        self.generation == other.generation ? self.user < other.user || self.config < other.config : self.generation < other.generation
    }
}

extension NodeHandle {
    /// Waits for the loop.
    func trace(mark: String) throws(GoferBrokeError) {
        try withSlice(Array(mark.utf8)) { mark throws(GoferBrokeError) in
            try GoferBrokeError.check(self.withCore { gb_node_trace($0, mark) } ?? GB_ECLOSED, "send a marked update")
        }
    }

    /// Starts a dial whose outcome is ``NodeEvent/dialled(member:_:)``. Waits for the loop.
    func dial(_ member: Member, timeout: Duration) throws(GoferBrokeError) {
        try withSlice(Array(member.name.utf8)) { name throws(GoferBrokeError) in
            let err = self.withCore { gb_node_dial($0, name, member.generation, timeout.clampedMicroseconds) }
            try GoferBrokeError.check(err ?? GB_ECLOSED, "dial \(member.name)")
        }
    }

    /// One version for each name; the generation of an unknown name is 0. Waits for the loop.
    func versions(of names: [String]) throws(GoferBrokeError) -> [StateVersion] {
        var entries = Array(repeating: gb_member_versions(), count: names.count)
        let err = Array(names.map(\.utf8).joined()).withUnsafeBufferPointer { bytes in
            var offset = 0
            for (index, name) in names.enumerated() {
                entries[index].name = gb_slice(base: bytes.baseAddress?.advanced(by: offset), len: name.utf8.count)
                offset += name.utf8.count
            }
            return self.withCore { gb_node_read_versions($0, &entries, names.count) } ?? GB_ECLOSED
        }
        try GoferBrokeError.check(err, "read the versions of the members")
        return entries.map { StateVersion(generation: $0.generation, user: $0.version.3, config: $0.version.1) }
    }

    /// Nil if the token is not valid.
    func isReadOnly(token: [UInt8]) -> Bool? {
        var isReadOnly = true
        let isValid = token.withUnsafeBufferPointer { bytes in
            self.withCore { gb_node_check_token($0, gb_slice(base: bytes.baseAddress, len: bytes.count), &isReadOnly) }
        }
        return isValid == true ? isReadOnly : nil
    }
}
