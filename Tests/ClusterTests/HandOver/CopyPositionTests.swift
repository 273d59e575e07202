// Tests which of two nodes of a shard has more data.

import Testing

@testable import ApusCluster

private func intact(history: UInt64, epoch: UInt64, offset: UInt64) -> CopyPosition {
    CopyPosition(standing: .intact, history: history, epoch: epoch, offset: offset)
}

private func restarted(history: UInt64, offset: UInt64) -> CopyPosition {
    CopyPosition(standing: .restarted, history: history, offset: offset)
}

@Suite struct `A position` {
    @Test(arguments: [
        (
            "one history, although the other has heard of a newer epoch", intact(history: 1, epoch: 3, offset: 9),
            intact(history: 1, epoch: 5, offset: 8)
        ),
        (
            "a former primary with unconfirmed changes", intact(history: 2, epoch: 5, offset: 8),
            intact(history: 1, epoch: 3, offset: 99)
        ),
        ("an old file of another history", intact(history: 2, epoch: 5, offset: 8), restarted(history: 1, offset: 99)),
        (
            "a replica that lags behind the files", restarted(history: 1, offset: 9),
            intact(history: 1, epoch: 3, offset: 8)
        ),
        ("a node without files", restarted(history: 1, offset: 9), restarted(history: 0, offset: 0)),
        ("a node that has never synchronized", restarted(history: 0, offset: 0), CopyPosition(standing: .empty)),
    ])
    func `is ahead of`(_ what: String, ahead: CopyPosition, behind: CopyPosition) {
        #expect(ahead.isAhead(of: behind))
        #expect(!behind.isAhead(of: ahead))
        #expect(!ahead.isAhead(of: ahead))
    }

    @Test func `of a replica stays in the former history until it has caught up with a new primary`() {
        var replication = ReplicationState(role: .replica(of: nil))
        let now = Instant(milliseconds: 0)
        replication.history = 1
        replication.noteUpToDate(at: now, offset: 50, primaryEpoch: 3)
        replication.noteNewPrimary(at: replication.position(at: 50), upToDateAt: now)

        replication.history = 2
        #expect(replication.position(at: 60) == intact(history: 1, epoch: 3, offset: 60))
        replication.noteUpToDate(at: now, offset: 70, primaryEpoch: 4)
        #expect(replication.position(at: 70) == intact(history: 2, epoch: 4, offset: 70))
    }
}
