// SPDX-License-Identifier: Apache-2.0
// What a span has recorded.

internal import Tracing

struct SpanRecord: Sendable {
    /// The limit for events, and also for links.
    static let eventCountMax = 8

    let id: TraceContext
    let parent: TraceContext?
    var name: String
    let kind: SpanKind
    /// Both are nanoseconds since 1970.
    let start: UInt64
    var end: UInt64 = 0
    var attributes: SpanAttributes = [:]
    var status: SpanStatus?
    var events: [SpanEvent] = []
    var droppedEventCount = 0
    var links: [SpanLink] = []
    var droppedLinkCount = 0

    mutating func add(_ event: SpanEvent) {
        if self.events.count < Self.eventCountMax { self.events.append(event) } else { self.droppedEventCount += 1 }
    }

    mutating func add(_ link: SpanLink) {
        if self.links.count < Self.eventCountMax { self.links.append(link) } else { self.droppedLinkCount += 1 }
    }
}
