// Tests the retry schedule by which an isolated node sends MEET to its seed nodes (`cluster-seeds`).

import Testing

@testable import ApusCluster

@Suite struct `The seeds` {
    private let start = Instant(milliseconds: 1_000_000)

    @Test func `are due at once if no other node is known, else after a delay`() {
        var alone = SeedRetries()
        let isDue = alone.areDue(after: nil, at: start)
        #expect(isDue)

        var retries = SeedRetries()
        let areDue = [0, 2000, 2001].map { retries.areDue(after: .seconds(2), at: start + .milliseconds($0)) }
        #expect(areDue == [false, false, true])
    }

    @Test func `are retried after one second, then two, and finally every 30 to 37.5 seconds`() {
        var random = SeededGenerator(seed: 1)
        var retries = SeedRetries()
        var now = start
        for expected in [1, 2, 4, 8, 16, 30, 30] {
            let isDue = retries.areDue(after: nil, at: now)
            retries.scheduleNext(at: now, using: &random)
            let isEarly = retries.areDue(after: nil, at: now + .milliseconds(1000 * expected - 1))
            #expect(isDue && !isEarly)
            now = now + .milliseconds(1250 * expected)
        }
    }
}
