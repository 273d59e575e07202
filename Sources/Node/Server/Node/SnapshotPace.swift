// Chooses how much of a snapshot a worker copies in one turn of its loop.

/// A request that arrives during a slice waits for its end, so short slices delay single requests less. A busy worker
/// has fewer turns, so it needs longer slices: about as long as the turn before them.
struct SnapshotPace {
    private var receivedByteCount: Int64 = 0
    /// In steady microseconds.
    private var lastRequest: Int64 = 0

    /// The time to copy the keys of a bucket that is not in the processor's cache.
    private static let microsecondsPerBucket = 2

    /// Returns the number of buckets for the next slice.
    ///
    /// - Parameter total: all bytes that the worker has received.
    mutating func nextBudget(received total: Int64, turnStart: Int64, now: Int64) -> Int {
        let byteCount = total &- exchange(&receivedByteCount, with: total)
        if byteCount != 0 { lastRequest = now }
        let wholeTurn = Int(now - turnStart) / Self.microsecondsPerBucket
        if byteCount > 512 { return min(256, max(2, wholeTurn)) }
        guard now - lastRequest < 2000 else { return 32 }
        return min(32, max(2, wholeTurn / 4))
    }
}
