// SPDX-License-Identifier: Apache-2.0
// The deadlines that guard against hangs. Each test target that needs this file has a symbolic link to it.

import Foundation
import Testing

private let patienceSeconds = ProcessInfo.processInfo.environment["GB_TEST_PATIENCE"].flatMap { Int($0) } ?? 60

/// How long a test waits for something that must happen.
let patience = Duration.seconds(patienceSeconds)

/// The CPU time that `body` takes on this thread. Unlike real time, it does not grow on a busy machine.
func cpuTime(of body: () throws -> Void) rethrows -> Duration {
    var (begin, end) = (timespec(), timespec())
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &begin)
    try body()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &end)
    return Duration.seconds(end.tv_sec - begin.tv_sec) + Duration.nanoseconds(end.tv_nsec - begin.tv_nsec)
}

extension Trait where Self == TimeLimitTrait {
    /// Fails a test that takes ten times as long as one wait may.
    static var hangLimit: Self { .timeLimit(.minutes(max(1, patienceSeconds * 10 / 60))) }
}
