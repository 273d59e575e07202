// Lets a thread sleep until a time has passed or another thread calls it.

internal import Glibc
internal import Synchronization

/// Memory: owns its descriptor. Thread: one waits, and any rings.
package final class Alarm: Sendable {
    private let poller = Mutex<Poller?>(nil)

    package init() {}

    package func ring() { poller.withLock { $0 }?.wake() }

    /// Without a free descriptor, it sleeps for a moment.
    package func wait(milliseconds: Int32) {
        guard let poller = poller.withLock({ $0 }) else {
            poller.withLock { $0 = Poller() }
            return _ = usleep(10_000)
        }
        for index in 0..<poller.wait(milliseconds: milliseconds) { _ = poller.event(at: index) }
    }
}
