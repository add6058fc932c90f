// SPDX-License-Identifier: Apache-2.0
// Reads the tables in /proc and /sys.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

package enum KernelFile {
    private static let sizeMax = 32 << 20

    /// The fields of each line. Nil if this system lacks the file, or it cannot be read in full.
    package static func rows(_ path: String, separator: Unicode.Scalar = " ") -> [[String]]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 4096)
        while case let count = read(descriptor, &chunk, 4096), count != 0 {
            guard count > 0, bytes.count < self.sizeMax else { return nil }
            bytes += chunk[..<count]
        }
        return bytes.split(separator: UInt8(ascii: "\n")).map { line in
            line.split(separator: UInt8(ascii: separator)).map { String(decoding: $0, as: UTF8.self) }
        }
    }
}
