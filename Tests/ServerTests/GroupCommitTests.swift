import ApusStorage
import Testing

@Suite struct `The wait before a sync` {
    private func groupCommit(afterSyncsOf duration: Int64) -> GroupCommit {
        var groupCommit = GroupCommit()
        for _ in 0..<100 { groupCommit.noteSync(duration: duration) }
        return groupCommit
    }

    @Test func `is as long as a usual sync, also after a slow one`() {
        var groupCommit = groupCommit(afterSyncsOf: 300_000)
        #expect(groupCommit.waitingTime == 300_000)

        groupCommit.noteSync(duration: 2_000_000_000)

        #expect(groupCommit.waitingTime < 350_000)
    }

    @Test func `stays if the clients are late now and then`() {
        var groupCommit = groupCommit(afterSyncsOf: 300_000)

        for round in 0..<100 { groupCommit.noteWait(isComplete: round % 4 != 0) }

        #expect(groupCommit.waitingTime == 300_000)
    }

    @Test(arguments: [(300_000, 0), (3_000_000, 2_000_000)] as [(Int64, Int64)])
    func `is shorter for a while if the clients have not returned`(duration: Int64, shorter: Int64) {
        var groupCommit = groupCommit(afterSyncsOf: duration)
        for _ in 0..<5 { groupCommit.noteWait(isComplete: false) }

        for _ in 0..<128 {
            groupCommit.noteWait(isComplete: false)
            #expect(groupCommit.waitingTime == shorter)
            groupCommit.noteSync(duration: duration)
        }

        #expect(groupCommit.waitingTime == duration)
    }
}
