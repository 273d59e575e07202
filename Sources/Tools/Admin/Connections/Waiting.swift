// Waiting for a cluster, and for several nodes at once.

internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Calls `isReached` until it returns true. Returns false if that has not happened within `seconds`.
package func poll(forSeconds seconds: Int, _ isReached: () throws -> Bool) rethrows -> Bool {
    let deadline = Clock.coarseMonotonicMilliseconds() + Int64(seconds) * 1000
    var pauseMicroseconds: UInt32 = 2000
    while try !isReached() {
        guard Clock.coarseMonotonicMilliseconds() < deadline, !Lifecycle.hasEndedForThisThread else { return false }
        usleep(pauseMicroseconds)
        pauseMicroseconds = min(pauseMicroseconds * 5 / 4, 100_000)
    }
    return true
}

/// Calls `body` for all items on up to `width` threads, so that nodes that do not answer share one timeout.
package func concurrently<Item: Sendable, Value: Sendable>(
    _ items: [Item],
    width: Int = 32,
    _ body: @escaping @Sendable (Item) throws -> Value
) -> [Result<Value, any Error>] {
    let work = SharedWork<Value>()
    let takeTurns: @Sendable () -> Void = {
        while case let index = work.next.add(1, ordering: .relaxed).oldValue, index < items.count {
            let result = Result { try body(items[index]) }
            work.results.withLock { $0[index] = result }
        }
    }
    // The caller takes part, so the work is done even if no thread can start.
    let threads = items.prefix(width).dropFirst().compactMap { _ in Thread.start("admin", takeTurns, last: {}) }
    takeTurns()
    for thread in threads { pthread_join(thread, nil) }
    return work.results.withLock { results in items.indices.compactMap { results[$0] } }
}

private final class SharedWork<Value: Sendable>: Sendable {
    let next = Atomic(0)
    let results = Mutex<[Int: Result<Value, any Error>]>([:])
}
