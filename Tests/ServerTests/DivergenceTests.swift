// Tests when a replica that has skipped a change copies all data again.

import Testing

@testable import ApusServer

@Suite struct `A divergence` {
    @Test func `keeps the offset of the first failure until a snapshot`() {
        var divergence = Divergence()

        let delays = [10, 20].map { divergence.noteFailure(after: $0, at: 0) }
        let resyncs = [999, 1000, 1001].map { divergence.takeResync(at: $0) }

        #expect(delays == [1000, nil] && resyncs == [false, true, false] && divergence.intactOffset == 10)
        divergence.noteSnapshot()
        #expect(divergence.intactOffset == nil)
    }

    @Test func `doubles its delay up to five minutes, and begins again after ten quiet ones`() {
        var divergence = Divergence()
        func fail(at now: Int64) -> Int64? {
            defer { divergence.noteSnapshot() }
            return divergence.noteFailure(after: 0, at: now).map { $0 / 1000 }
        }

        #expect((0..<11).map { fail(at: $0) } == [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300])
        #expect(fail(at: 1_000_000) == 1)
    }
}
