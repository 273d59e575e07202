// Measures the round trip of a link with its pings. A ping also waits for the workers at both ends.

struct RoundTripMeter {
    /// Below this round trip, a wait takes less time than the CPU that a run adds to a few dozen commands.
    private static let fastNanoseconds: Int64 = 500_000

    private var pingNanoseconds: Int64?
    /// The time of the network alone. It rises slowly, so that it follows a network that has become slower.
    private var shortestNanoseconds = Int64.max
    private var averageNanoseconds: Int64 = 0

    /// The shortest round trip; 0 before the first pong.
    var shortestMicroseconds: Int64 { shortestNanoseconds == .max ? 0 : shortestNanoseconds / 1000 }
    var isFast: Bool { shortestNanoseconds < Self.fastNanoseconds }
    /// Whether a ping waits longer for busy workers than for the network.
    var isQueueing: Bool { averageNanoseconds / 2 > shortestNanoseconds }

    mutating func notePing(at now: Int64) { pingNanoseconds = pingNanoseconds ?? now }

    mutating func notePong(at now: Int64) {
        guard let sample = pingNanoseconds.take().map({ now - $0 }) else { return }
        let former = shortestNanoseconds
        shortestNanoseconds = sample > former ? min(sample, former + former / 1024 + 1) : sample
        averageNanoseconds += (sample - averageNanoseconds) / 4
    }
}
