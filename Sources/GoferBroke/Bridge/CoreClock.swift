// SPDX-License-Identifier: Apache-2.0
// The clock that the C core uses for the times of its events.

#if canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

enum CoreClock {
    /// Nanoseconds since the machine started. Unlike `DispatchTime`, this includes time in suspend.
    static var nanoseconds: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return UInt64(clamping: time.tv_sec) * 1_000_000_000 + UInt64(clamping: time.tv_nsec)
    }
}
