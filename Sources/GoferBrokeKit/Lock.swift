// SPDX-License-Identifier: Apache-2.0
// A value behind a lock.

#if canImport(Darwin)
    internal import Darwin
#elseif canImport(Musl)
    internal import Musl
#else
    internal import Glibc
#endif

/// Like the standard `Mutex`, for which ThreadSanitizer reports false races on Linux. GoferBroke's equivalent is not public.
///
/// `@unchecked Sendable`: only `withLock` touches the value, and `sending` keeps references to it from escaping.
final class Lock<Value>: @unchecked Sendable {
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)
    private let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)

    init(_ value: sending Value) {
        pthread_mutex_init(self.mutex, nil)
        self.value.initialize(to: value)
    }

    deinit {
        self.value.deinitialize(count: 1).deallocate()
        pthread_mutex_destroy(self.mutex)
        self.mutex.deallocate()
    }

    /// `body` must not wait, and must not take this lock again.
    func withLock<Result, Failure: Error>(
        _ body: (inout sending Value) throws(Failure) -> sending Result
    ) throws(Failure) -> sending Result {
        pthread_mutex_lock(self.mutex)
        defer { pthread_mutex_unlock(self.mutex) }
        return try body(&self.value.pointee)
    }
}
