// SPDX-License-Identifier: Apache-2.0
// The keys that a batch has set since its last receipt.

internal import GoferBroke

/// Builds a `confirm` or `shared_confirm` request from the JSON text of the lines.
struct UnconfirmedKeys {
    private static let nameSizeMax = 512 << 10
    /// A member that falls silent is asked before it is declared dead, so that the batch reports it.
    private static let ageMax = Duration.seconds(1)

    /// The elements of the field `groups`. The last one is still open.
    private var text: [UInt8] = []
    private var lastGroup: ArraySlice<UInt8>?
    private var count = 0
    /// The size of `text` if each key repeated its group, as it does between nodes.
    private var nameSize = 0
    private var firstAddedAt: ContinuousClock.Instant?

    var isEmpty: Bool { self.count == 0 }

    /// Whether the keys must be confirmed before further lines are sent.
    var isDue: Bool {
        guard let firstAddedAt else { return false }
        return self.count + ClientDoor.requestCountMax > ClientKeyGroup.keyCountMax || self.nameSize >= Self.nameSizeMax
            || firstAddedAt.duration(to: .now) >= Self.ageMax
    }

    /// Takes a line that the node has accepted, which therefore has both fields.
    mutating func add(_ line: BatchLine) {
        let group = line["group"] ?? []
        let key = line["key"] ?? []
        if self.isEmpty { self.firstAddedAt = .now }
        if group == self.lastGroup {
            self.text.append(UInt8(ascii: ","))
        } else {
            if !self.isEmpty { self.text += "]},".utf8 }
            self.text += #"{"group":"#.utf8
            self.text += group
            self.text += #","keys":["#.utf8
            self.lastGroup = group
        }
        self.text += key
        self.count += 1
        self.nameSize += group.count + key.count
    }

    /// `options` are further fields with their JSON text.
    func request(_ verb: ClientVerb, options: [String: String]) -> [UInt8] {
        var request = Array(#"{"verb":"\#(verb.rawValue)","groups":["#.utf8) + self.text
        request += (self.isEmpty ? "]" : "]}]").utf8
        for (name, text) in options { request += ",\"\(name)\":\(text)".utf8 }
        request.append(UInt8(ascii: "}"))
        return request
    }
}
