// SPDX-License-Identifier: Apache-2.0
// Checks the names that go into certificates, and encodes them for URIs, file names and the shell.

/// Names of nodes, clients and clusters. A name is text, and is never used as a path.
enum CertificateNames {
    private static let sizeMax = 255
    /// Leaves room for the extensions within the 255 bytes of a file name.
    private static let fileStemSizeMax = 200

    /// Applies the rule for node names and cluster names. `what` names the argument in the error.
    static func check(_ name: String, _ what: String) throws(CommandFailure) {
        guard (1...self.sizeMax).contains(name.utf8.count),
            !name.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else { throw .usage("\(what) must have 1 to \(self.sizeMax) bytes and no control characters, not \(name.quoted)") }
    }

    /// A host name, whose first label may be `*`.
    static func dns(_ text: String) throws(CommandFailure) -> AlternativeName {
        let labels = text.utf8.dropFirst(text.hasPrefix("*.") ? 2 : 0).split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        let isValid = labels.allSatisfy { (1...63).contains($0.count) && $0.allSatisfy { self.isAlphanumeric($0, or: "-_") } }
        guard isValid, text.utf8.count <= 253 else {
            throw .usage("--dns must be an ASCII host name such as node-1.example.com or *.example.com, not \(text.quoted)")
        }
        return AlternativeName(kind: .dns, text: text)
    }

    /// A URI with any scheme but `gofer`.
    static func uri(_ text: String) throws(CommandFailure) -> AlternativeName {
        let scheme = text.prefix { $0 != ":" }
        let hasScheme = scheme.first?.isLetter == true && scheme.utf8.allSatisfy { self.isAlphanumeric($0, or: "+-.") }
        guard hasScheme, text.count > scheme.count + 1, text.utf8.count <= 2_048, text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw .usage("--uri must be an ASCII URI of at most 2048 bytes, such as spiffe://example.com/node-1, not \(text.quoted)")
        }
        guard scheme.lowercased() != "gofer" else { throw .usage("--uri cannot be a gofer: URI; that one is made from the node's name") }
        return AlternativeName(kind: .uri, text: text)
    }

    /// `gofer://CLUSTER/NAME` for a node, or `gofer://CLUSTER` for a CA.
    static func goferURI(cluster: String, name: String? = nil) -> AlternativeName {
        AlternativeName(kind: .uri, text: "gofer://" + self.encoded(cluster) + (name.map { "/" + self.encoded($0) } ?? ""))
    }

    /// The cluster in a CA's `gofer://CLUSTER` URI, or nil if `name` is something else.
    static func cluster(in name: AlternativeName) -> String? {
        guard name.kind == .uri, name.text.hasPrefix("gofer://") else { return nil }
        let parts = name.text.dropFirst("gofer://".count).split(separator: "%", omittingEmptySubsequences: false)
        var bytes = Array((parts.first ?? "").utf8)
        for part in parts.dropFirst() {
            guard let byte = UInt8(part.prefix(2), radix: 16) else { return nil }
            bytes += [byte] + part.dropFirst(2).utf8
        }
        return String(validating: bytes, as: UTF8.self).flatMap { self.goferURI(cluster: $0).text == name.text ? $0 : nil }
    }

    /// The file name, without its extension, for a node or client. Different names give different results, and none is the CA's.
    static func fileStem(_ name: String) throws(CommandFailure) -> String {
        var stem = self.encoded(name)
        // Some file systems ignore case. A leading dot hides a file, and a leading dash looks like an option.
        if let first = stem.utf8.first, stem.lowercased() == "ca" || stem.hasPrefix(".") || stem.hasPrefix("-") {
            stem = self.escape(first) + stem.dropFirst()
        }
        guard stem.utf8.count > self.fileStemSizeMax else { return stem }
        let digest = try OpenSSL.sha256(Array(name.utf8)).hex.prefix(32)
        return "\(stem.prefix(self.fileStemSizeMax - digest.count - 1))+\(digest)"
    }

    /// The words as a POSIX shell needs them.
    static func commandLine(_ words: [String]) -> String {
        let quoted = words.map { word in
            if !word.isEmpty, word.utf8.allSatisfy({ self.isAlphanumeric($0, or: "-_./:%+@,=") }) { return word }
            return "'" + word.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
        }
        return quoted.joined(separator: " ").shown()
    }

    /// An option with its value. A value that begins with a dash must be attached to the option.
    static func option(_ name: String, _ value: String) -> [String] {
        value.hasPrefix("-") ? ["\(name)=\(value)"] : [name, value]
    }

    /// Percent-encodes all but the unreserved characters of RFC 3986.
    private static func encoded(_ text: String) -> String {
        text.utf8.map { self.isAlphanumeric($0, or: "-._~") ? String(Unicode.Scalar($0)) : self.escape($0) }.joined()
    }

    private static func escape(_ byte: UInt8) -> String { "%" + [byte].hex.uppercased() }

    private static func isAlphanumeric(_ byte: UInt8, or others: String) -> Bool {
        (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20) || others.utf8.contains(byte)
    }
}
