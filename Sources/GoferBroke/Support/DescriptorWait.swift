// SPDX-License-Identifier: Apache-2.0
// Waits for descriptors in the same way on Linux and macOS.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

package enum DescriptorWait {
    /// Returns whether the reading end of `output`, a pipe or socket, is closed. It waits at most `time` for that.
    package static func isUnread(_ output: Int32, within time: Duration) -> Bool {
        var ends = [pollfd(fd: output, events: Int16(POLLHUP), revents: 0)]
        return self.wait(for: &ends, milliseconds: Int32(clamping: time.wholeMilliseconds))
    }

    /// Like `poll`, and returns whether one of `ends` has an event.
    ///
    /// macOS cannot poll devices such as /dev/null, and reports them as invalid. They count as ready, but never as hung up.
    static func wait(for ends: inout [pollfd], milliseconds: Int32) -> Bool {
        while poll(&ends, nfds_t(ends.count), milliseconds) > 0 {
            let device = ends.firstIndex { $0.events == Int16(POLLHUP) && $0.revents & Int16(POLLNVAL) != 0 && fcntl($0.fd, F_GETFD) >= 0 }
            guard let device else { return true }
            ends[device] = pollfd(fd: -1, events: 0, revents: 0)
        }
        return false
    }
}
