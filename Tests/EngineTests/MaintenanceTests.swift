// Tests a worker's deferred work and its figures about maintenance.

import Testing

@testable import ApusEngine

@Suite struct `The maintenance of a worker` {
    @Test func `resets its figures, but keeps its work`() {
        var maintenance = Maintenance()
        maintenance.deferToNextTick { _ in }
        maintenance.noteSlice(ticks: 100)
        maintenance.noteUnfinishedExpiry()

        maintenance.resetStatistics()

        #expect(maintenance.sliceDurations.total == 0 && maintenance.unfinishedExpiryCount == 0)
        #expect(maintenance.takeWorkOfTick().count == 1)
        #expect(maintenance.takeWorkOfTick().count == 0)
    }

    @Test func `does not change a report that was taken earlier`() {
        var maintenance = Maintenance()
        maintenance.noteSlice(ticks: 100)
        let report = maintenance.sliceDurations

        maintenance.noteSlice(ticks: 100)

        #expect(report.total == 1)
    }
}
