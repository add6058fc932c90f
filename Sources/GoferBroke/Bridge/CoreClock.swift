// SPDX-License-Identifier: Apache-2.0
// The clock that the C core uses for the times of its events.

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Musl)
    internal import Musl
#elseif canImport(Darwin)
    internal import Darwin
#endif

package enum CoreClock {
    /// Nanoseconds since the machine started. Unlike `DispatchTime`, this includes time in suspend.
    package static var nanoseconds: UInt64 {
        var time = timespec()
        // The same choice as GB_OS_CLOCK in csrc/runtime/loop/os.h.
        #if os(Linux)
            clock_gettime(CLOCK_BOOTTIME, &time)
        #else
            clock_gettime(CLOCK_MONOTONIC, &time)
        #endif
        return UInt64(clamping: time.tv_sec) * 1_000_000_000 + UInt64(clamping: time.tv_nsec)
    }
}
