// SPDX-License-Identifier: Apache-2.0
// The command line of this process.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// Use this instead of `CommandLine`, which can be empty.
///
/// On Linux, the Swift runtime looks for the arguments in front of `environ`. It finds none if a preloaded library has moved the
/// environment by adding a variable, as libfaketime does. On macOS the loader provides them.
enum ProcessArguments {
    /// Linux allows 6 MiB for the arguments and the environment together.
    private static let sizeMax = 6 << 20

    /// The exact arguments, beginning with the program's name. Empty if they cannot be found.
    static let bytes: [[UInt8]] = CommandLine.argc > 0 ? ProcessArguments.fromRuntime() : ProcessArguments.fromKernel()
    /// The same as text, with invalid UTF-8 replaced.
    static let all: [String] = ProcessArguments.bytes.map { String(decoding: $0, as: UTF8.self) }

    /// Why ``all`` is not what was typed, or nil if it is.
    static func problem() -> CommandFailure? {
        guard !self.bytes.isEmpty else {
            return .usage("cannot read the command line; run gofer without LD_PRELOAD, or mount /proc")
        }
        guard let index = self.bytes.firstIndex(where: { String(validating: $0, as: UTF8.self) == nil }) else { return nil }
        return .usage("argument \(index) is not UTF-8; use --hex-keys for such a group or key, and --hex or --file for such a value")
    }

    private static func fromRuntime() -> [[UInt8]] {
        var arguments: [[UInt8]] = []
        for index in 0..<Int(CommandLine.argc) {
            guard let argument = CommandLine.unsafeArgv[index] else { break }
            arguments.append(Array(UnsafeRawBufferPointer(start: argument, count: strlen(argument))))
        }
        return arguments
    }

    private static func fromKernel() -> [[UInt8]] {
        guard let line = try? InputFile.bytes(of: "/proc/self/cmdline", limit: self.sizeMax), line.last == 0 else { return [] }
        return line.dropLast().split(separator: 0, omittingEmptySubsequences: false).map { Array($0) }
    }
}
