// Tests the length of a snapshot's slices.

import Testing

@testable import ApusServer

@Suite struct `The slices of a snapshot` {
    @Test func `are short beside single requests, and long in a busy or idle worker`() {
        var pace = SnapshotPace()
        let afterRequest = pace.nextBudget(received: 100, turnStart: 10_000, now: 10_005)
        let beforeNext = pace.nextBudget(received: 100, turnStart: 10_500, now: 10_500)
        let idle = pace.nextBudget(received: 100, turnStart: 20_000, now: 20_000)
        let afterSlowCommand = pace.nextBudget(received: 200, turnStart: 30_000, now: 31_000)
        let busy = pace.nextBudget(received: 9000, turnStart: 40_000, now: 41_000)

        #expect(afterRequest == beforeNext && beforeNext < idle)
        #expect(afterSlowCommand == idle && idle < busy)
    }

    @Test func `are short beside single requests with large values`() {
        var pace = SnapshotPace()
        let afterRequest = pace.nextBudget(received: 2000, turnStart: 10_000, now: 10_030)
        let idle = pace.nextBudget(received: 2000, turnStart: 20_000, now: 20_000)

        #expect((1..<idle).contains(afterRequest))
    }
}
