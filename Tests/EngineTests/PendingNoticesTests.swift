// Tests that a worker tells other threads each piece of news once.

import Testing

@testable import ApusEngine

@Suite struct `Pending notices` {
    @Test func `name each receiver once`() {
        var notices = PendingNotices()
        for worker in [2, 1, 2] { notices.noteMessage(to: worker) }

        #expect(notices.takeReceivers() == [1, 2])
        #expect(!notices.hasReceivers)
    }

    @Test func `contain only the changes that were not published`() {
        var notices = PendingNotices()

        #expect(notices.takeChanges(total: 5) == 5)
        #expect(!notices.hasChanges(total: 5))
        #expect(notices.takeChanges(total: 7) == 2)
    }
}
