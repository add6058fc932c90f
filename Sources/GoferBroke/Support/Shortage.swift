// SPDX-License-Identifier: Apache-2.0
// Recognizes the errors that mean that this process or machine has run out of something.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A lack of descriptors, processes or memory.
package enum Shortage {
    /// Whether an `errno` of creating a file, socket or process reports one.
    package static func isReported(by code: Int32) -> Bool {
        [EMFILE, ENFILE, ENOMEM, ENOBUFS, EAGAIN].contains(code)
    }

    /// Whether the process cannot open `count` more descriptors at this moment.
    package static func lacksDescriptors(count: Int) -> Bool {
        var opened: [Int32] = []
        defer {
            for descriptor in opened { close(descriptor) }
        }
        for _ in 0..<count {
            let descriptor = open("/dev/null", O_RDONLY | O_CLOEXEC)
            guard descriptor >= 0 else { return self.isReported(by: errno) }
            opened.append(descriptor)
        }
        return false
    }
}

extension ChildProcess.Failure {
    /// Whether the cause is a ``Shortage``, and not the command.
    package var isShortage: Bool { Shortage.isReported(by: self.code) }
}
