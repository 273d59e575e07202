// Limits the bytes of heartbeats that this node sends (`cluster-heartbeat-bandwidth`).
//
// While the limit is reached, most periodic PINGs wait until they are overdue, and frugal gossip mentions at most ten
// suspected nodes. Heartbeats that cannot wait, such as answers, overdue PINGs and broadcasts, are still sent and can
// exceed the limit.

/// A token bucket that counts bytes. Each heartbeat subtracts its length, even if the balance becomes negative.
struct HeartbeatRateLimiter: Sendable {
    /// Bytes per second, 0: no limit.
    private var rate: Int64 = 0
    private var available: Int64 = 0
    private var filledAt: Instant?

    mutating func fill(rate: Int, at now: Instant) {
        self.rate = Int64(rate)
        let elapsed = filledAt.map { max(0, min(1000, (now - $0).wholeMilliseconds)) } ?? 100
        filledAt = now
        // The bucket holds the bytes of half a second at most, which limits the burst after a quiet period.
        available = min(available + self.rate * elapsed / 1000, self.rate / 2)
    }

    mutating func take(_ byteCount: Int) {
        guard rate > 0 else { return }
        // The debt is limited to the bytes of one second, so that a broadcast delays heartbeats for about a second at
        // most.
        available = max(available - Int64(byteCount), -rate)
    }

    var isLimited: Bool { rate > 0 }

    /// Whether the bucket is empty, so that heartbeats that are not urgent must wait.
    var isExhausted: Bool { rate > 0 && available <= 0 }
}
