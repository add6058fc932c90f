// SPDX-License-Identifier: Apache-2.0
// A domain name in the form in which names are compared.

/// Labels as on the wire, each after its length, in lower case and without the root's final zero.
struct DNSName: Sendable, Hashable {
    /// RFC 1035 allows 255 bytes with the final zero.
    private static let sizeMax = 254

    private(set) var bytes: [UInt8]

    /// Takes an uncompressed name with its final zero. A length is below 64, so it is never mistaken for a letter.
    init(wire: UnsafeRawBufferPointer) {
        self.bytes = wire.dropLast().map(Self.lowercased)
    }

    /// The root.
    init() {
        self.bytes = []
    }

    /// The name with labels in front of it, which `text` separates by dots.
    ///
    /// Nil if it would be too long, or a label is empty or has more than letters, digits, underscores and inner hyphens.
    func child(_ text: some Collection<UInt8>) -> DNSName? {
        let hyphen = UInt8(ascii: "-")
        var child = DNSName()
        for label in text.map(Self.lowercased).split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false) {
            guard (1...63).contains(label.count), label.first != hyphen, label.last != hyphen,
                label.allSatisfy({ $0 == hyphen || $0 == UInt8(ascii: "_") || (0x30...0x39).contains($0) || (0x61...0x7A).contains($0) })
            else { return nil }
            child.bytes += [UInt8(label.count)] + label
        }
        child.bytes += self.bytes
        return child.bytes.count <= Self.sizeMax ? child : nil
    }

    /// Nil for the root.
    var parent: DNSName? {
        guard let size = self.bytes.first else { return nil }
        var parent = self
        parent.bytes.removeFirst(1 + Int(size))
        return parent
    }

    var wire: [UInt8] { self.bytes + [0] }

    /// Where `domain` begins in this name; nil if the name is neither it nor below it.
    func offset(of domain: DNSName) -> Int? {
        var offset = 0
        while self.bytes.count - offset > domain.bytes.count { offset += 1 + Int(self.bytes[offset]) }
        return self.bytes.dropFirst(offset).elementsEqual(domain.bytes) ? offset : nil
    }

    /// The labels in front of `parent`. Nil if the name is not below it, or a label has a dot or more than ASCII.
    func labels(before parent: DNSName) -> [String]? {
        guard let end = self.offset(of: parent) else { return nil }
        var (labels, rest) = ([String](), self.bytes[..<end])
        while let size = rest.popFirst() {
            let label = rest.prefix(Int(size))
            guard label.allSatisfy({ $0 < 0x80 && $0 != UInt8(ascii: ".") }) else { return nil }
            labels.append(String(decoding: label, as: UTF8.self))
            rest = rest.dropFirst(label.count)
        }
        return labels
    }

    /// This name's first labels in front of another parent. Nil if that would be too long.
    func firstLabels(_ count: Int, below parent: DNSName) -> DNSName? {
        var end = 0
        for _ in 0..<count where end < self.bytes.count { end += 1 + Int(self.bytes[end]) }
        var moved = parent
        moved.bytes.insert(contentsOf: self.bytes[..<end], at: 0)
        return moved.bytes.count <= Self.sizeMax ? moved : nil
    }

    func hash(into hasher: inout Hasher) {
        // An array would hash each byte by itself.
        self.bytes.withUnsafeBytes { hasher.combine(bytes: $0) }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        (0x41...0x5A).contains(byte) ? byte | 0x20 : byte
    }
}
