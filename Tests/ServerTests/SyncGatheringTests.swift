import ApusStorage
import Testing

@Suite struct `The wait before a sync` {
    private func gathering(afterSyncsOf duration: Int64) -> SyncGathering {
        var gathering = SyncGathering()
        for _ in 0..<100 { gathering.noteSync(duration: duration) }
        return gathering
    }

    @Test func `is as long as a usual sync, also after a slow one`() {
        var gathering = gathering(afterSyncsOf: 300_000)
        #expect(gathering.waitingTime == 300_000)

        gathering.noteSync(duration: 2_000_000_000)

        #expect(gathering.waitingTime < 350_000)
    }

    @Test func `stays if the clients are late now and then`() {
        var gathering = gathering(afterSyncsOf: 300_000)

        for round in 0..<100 { gathering.noteWait(isComplete: round % 4 != 0) }

        #expect(gathering.waitingTime == 300_000)
    }

    @Test(arguments: [(300_000, 0), (3_000_000, 2_000_000)] as [(Int64, Int64)])
    func `is shorter for a while if the clients have not returned`(duration: Int64, shorter: Int64) {
        var gathering = gathering(afterSyncsOf: duration)
        for _ in 0..<5 { gathering.noteWait(isComplete: false) }

        for _ in 0..<128 {
            gathering.noteWait(isComplete: false)
            #expect(gathering.waitingTime == shorter)
            gathering.noteSync(duration: duration)
        }

        #expect(gathering.waitingTime == duration)
    }
}
