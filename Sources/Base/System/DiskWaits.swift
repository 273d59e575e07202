// Tells how long the threads of a node have been waiting for a disk. A disk that hangs reports no error.

internal import Synchronization

/// The files of a node that may lie on disks of their own.
package enum DiskPart: String, CaseIterable, Sendable {
    case appendOnlyFile = "append-only-file"
    case spool
    case tier
    case nodesFile = "nodes-file"
}

/// Thread: any.
package final class DiskWaits: Sendable {
    private struct Wait: Equatable {
        let part: DiskPart
        /// In monotonic milliseconds.
        let start: Int64
    }

    private let waits = Mutex<[Wait]>([])

    package init() {}

    /// Runs `body`, which makes a few calls to a disk. A healthy disk must end them well within a second.
    package func during<Result, Failure>(_ part: DiskPart, _ body: () throws(Failure) -> Result) throws(Failure)
        -> Result
    {
        let wait = Wait(part: part, start: Clock.coarseMonotonicMilliseconds())
        waits.withLock { $0.append(wait) }
        defer { waits.withLock { waits in _ = waits.firstIndex(of: wait).map { waits.remove(at: $0) } } }
        return try body()
    }

    /// The age of the oldest open wait for `part`, or for any part; 0 if there is none.
    package func milliseconds(for part: DiskPart? = nil) -> Int64 {
        let start = waits.withLock { $0.first { part == nil || $0.part == part }?.start }
        return start.map { Clock.coarseMonotonicMilliseconds() - $0 } ?? 0
    }
}
