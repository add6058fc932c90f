// SPDX-License-Identifier: Apache-2.0
// Gets the addresses that a seed file or a seed command lists.

internal import GoferBrokeConfiguration

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Why a source gave no addresses.
struct DiscoveryFailure: Error, Hashable {
    let reason: String

    init(_ reason: String) {
        self.reason = reason
    }

    init(_ operation: String, systemCode: Int32) {
        self.init("\(operation): \(String(cString: strerror(systemCode)))")
    }
}

extension SeedSource {
    /// The most bytes that a file may have or a command may print.
    static let sizeMax = 65_536

    /// The source for logs. A command's arguments are left out, because they can contain credentials.
    var label: String {
        self.isCommand ? "exec=\(self.words?.first ?? "")" : self.description
    }

    /// Reads the file or runs the command. The result is never empty.
    func addresses(timeout: Duration = .seconds(20)) async throws(DiscoveryFailure) -> [Endpoint] {
        guard self.isCommand else { return try Self.addresses(in: try self.fileContents()) }
        return try Self.addresses(in: try await SeedCommand.output(of: self.words ?? [], timeout: timeout))
    }

    /// One wrong word fails the whole list, because the text may be an error message or a partly written file.
    static func addresses(in bytes: [UInt8]) throws(DiscoveryFailure) -> [Endpoint] {
        guard bytes.count <= Self.sizeMax else { throw DiscoveryFailure("the list has more than \(Self.sizeMax) bytes") }
        let text: String
        do {
            text = String(decoding: try InputEncoding.utf8(bytes, named: "the list"), as: UTF8.self)
        } catch {
            throw DiscoveryFailure(error.description)
        }
        guard !bytes.contains(0) else { throw DiscoveryFailure("the list contains a NUL byte; save all of it as UTF-8 text") }
        var seen = Set<Endpoint>()
        var addresses: [Endpoint] = []
        let lines = text.split(omittingEmptySubsequences: false) { $0 == "\n" || $0 == "\r" || $0 == "\r\n" }
        for (number, line) in zip(1..., lines) {
            for word in line.unicodeScalars.prefix(while: { $0 != "#" }).split(whereSeparator: {
                $0 == "," || $0 == "\u{feff}" || $0.properties.isWhitespace
            }) {
                let address = try self.address(word, place: lines.count > 2 ? "line \(number): " : "")
                if seen.insert(address).inserted { addresses.append(address) }
            }
        }
        guard !addresses.isEmpty else { throw DiscoveryFailure("the list has no addresses") }
        return addresses
    }

    private static func address(_ word: Substring.UnicodeScalarView, place: String) throws(DiscoveryFailure) -> Endpoint {
        do {
            try String(word).checkForPastedCharacters()
        } catch {
            throw DiscoveryFailure(place + error.cause)
        }
        if let address = Endpoint(typed: String(word), defaultPort: Endpoint.defaultPort) { return address }
        throw DiscoveryFailure("\(place)expected HOST or HOST:PORT, found \(String(word).quotedForError)\(self.advice(for: word))")
    }

    private static func advice(for word: Substring.UnicodeScalarView) -> String {
        if word.elementsEqual("-".unicodeScalars) || word.starts(with: "---".unicodeScalars) { return "; YAML is not supported" }
        if word.first == "{" || (word.first == "[" && (word.contains("\"") || !word.dropLast().contains("]"))) {
            return "; write the addresses without brackets, for example with jq -r '.[]'"
        }
        return UInt16(String(word)) == nil ? "" : "; join a host and its port with a colon"
    }

    private func fileContents() throws(DiscoveryFailure) -> [UInt8] {
        // Opening a named pipe would block without O_NONBLOCK.
        let file = open(self.text, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { throw DiscoveryFailure("cannot open the file", systemCode: errno) }
        defer { close(file) }
        var status = stat()
        guard fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { throw DiscoveryFailure("it is not a regular file") }
        var bytes: [UInt8] = []
        try Self.readAvailable(from: file, into: &bytes)
        return bytes
    }

    /// Appends what can be read without waiting. It stops once `bytes` has more than ``sizeMax``.
    static func readAvailable(from file: Int32, into bytes: inout [UInt8]) throws(DiscoveryFailure) {
        var chunk = [UInt8](repeating: 0, count: 4_096)
        while bytes.count <= Self.sizeMax {
            let count = read(file, &chunk, 4_096)
            let code = errno
            if count > 0 {
                bytes += chunk.prefix(count)
            } else if count == 0 || code == EAGAIN {
                return
            } else if code != EINTR {
                throw DiscoveryFailure("cannot read the list", systemCode: code)
            }
        }
    }
}
