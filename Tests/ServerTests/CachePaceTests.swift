// Tests when the writers of caches wait for the replicas.

import Testing

@testable import ApusServer

@Suite struct `The writers of a cache` {
    @Test(
        arguments: [
            ([50, 5000], 1, false),  // The quorum does not need the slow replica.
            ([5000, 101], 1, true),
            ([50, 5000], 2, true),
            ([5000], 2, true),
            ([], 1, false),  // No replica lives.
            ([5000], 0, false),
        ] as [([Int64], Int, Bool)]
    )
    func `wait for the replicas that the quorum needs`(lags: [Int64], quorum: Int, wait: Bool) {
        var pace = CachePace()

        pace.update(lags: lags, quorum: quorum, bound: 100)

        #expect(pace.holdsWrites == wait)
    }

    @Test func `go on when half of the lag is gone`() {
        var pace = CachePace()

        let states = [101, 70, 50, 70].map { (lag: Int64) in
            pace.update(lags: [lag], quorum: 1, bound: 100)
            return pace.holdsWrites
        }

        #expect(states == [true, true, false, false])
    }
}
