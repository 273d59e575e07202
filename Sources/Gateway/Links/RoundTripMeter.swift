// Measures the round trip of a link with its pings, without the waits for busy workers.

struct RoundTripMeter {
    private var pingNanoseconds: Int64?
    /// The shortest time so far. It rises slowly, so that it follows a network that has become slower.
    private(set) var nanoseconds = Int64.max

    mutating func notePing(at now: Int64) { pingNanoseconds = pingNanoseconds ?? now }

    mutating func notePong(at now: Int64) {
        guard let sample = pingNanoseconds.take().map({ now - $0 }) else { return }
        nanoseconds = sample > nanoseconds ? min(sample, nanoseconds + nanoseconds / 256 + 1) : sample
    }
}
