import Testing

@testable import ApusCluster

@Suite struct `An election beyond the write quorum` {
    var core = Subject().state.core
    var failover = Failover()
    var reported: Instant? { failover.startOfPossibleLoss(at: core.now) }

    /// Returns the time of the winner's data.
    mutating func win(after pause: Duration) -> Instant {
        let synchronizedAt = core.now + pause
        core.now = synchronizedAt + .seconds(5)
        core.replication = ReplicationState(role: .replica(of: nil))
        core.replication.noteUpToDate(at: synchronizedAt, offset: 1, primaryEpoch: 1)
        failover.notePossibleLoss(&core)
        return synchronizedAt
    }

    @Test mutating func `a second one keeps the time of the first, for a further day`() {
        let first = win(after: .seconds(60))
        _ = win(after: .seconds(80_000))
        #expect(reported == first - .seconds(1))

        core.now = core.now + .seconds(80_000)
        #expect(reported == first - .seconds(1))
        core.now = core.now + .seconds(6400)
        #expect(reported == nil)
    }

    @Test mutating func `one after a day has its own time`() {
        _ = win(after: .seconds(60))
        let second = win(after: .seconds(86_400))
        #expect(reported == second - .seconds(1))
    }

    @Test mutating func `a winner that does not know the time of its data reports 0`() {
        failover.notePossibleLoss(&core)
        #expect(reported == Instant(milliseconds: 0))
    }
}
