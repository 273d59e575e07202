// A counting semaphore that wraps the POSIX `sem_t`.

internal import Glibc

/// Memory: owns the `sem_t`. Thread: any, but a worker that serves clients must not call `wait`.
@safe
package final class Semaphore: @unchecked Sendable {
    private let semaphore: UnsafeMutablePointer<sem_t>

    package init(_ value: Int = 0) {
        unsafe semaphore = .allocate(capacity: 1)
        unsafe sem_init(semaphore, 0, UInt32(value))
    }

    deinit {
        unsafe sem_destroy(semaphore)
        unsafe semaphore.deallocate()
    }

    package func signal() { unsafe sem_post(semaphore) }

    /// Waits until the value is positive, and reduces it by one.
    package func wait() {
        while unsafe sem_wait(semaphore) != 0 {}  // A signal can interrupt `sem_wait`.
    }
}
