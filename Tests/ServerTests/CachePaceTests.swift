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

        pace.update(lags: lags, newcomerLags: [], quorum: quorum, lagLimit: 400)

        #expect(pace.holdsWrites == wait)
    }

    @Test(arguments: [([], 130, false), ([], 140, true), ([50], 399, false)] as [([Int64], Int64, Bool)])
    func `wait for a full copy only if the quorum needs it`(lags: [Int64], newcomerLag: Int64, wait: Bool) {
        var pace = CachePace()

        pace.update(lags: lags, newcomerLags: [newcomerLag], quorum: 1, lagLimit: 400)

        #expect(pace.holdsWrites == wait)
    }

    @Test func `go on when half of the lag is gone`() {
        var pace = CachePace()

        let states = [101, 70, 50, 70].map { (lag: Int64) in
            pace.update(lags: [lag], newcomerLags: [], quorum: 1, lagLimit: 400)
            return pace.holdsWrites
        }

        #expect(states == [true, true, false, false])
    }
}
