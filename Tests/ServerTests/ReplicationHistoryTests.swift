// Tests from where a replica can continue after several promotions.

import Testing

@testable import ApusStorage

@Suite struct `A replication history` {
    private let first = ReplicationHistory()

    @Test func `continues each ID that has ended at its branch`() {
        let second = first.branched(at: 100)
        let third = second.branched(at: 100)

        for id in [first.id, second.id] {
            #expect(third.continues(id, from: 99) && third.continues(id, from: 100))
            #expect(!third.continues(id, from: 101))
        }
    }

    @Test func `does not continue an ID that has ended before its branch`() {
        let third = first.branched(at: 100).branched(at: 150)

        #expect(!third.continues(first.id, from: 120))
    }

    @Test func `descends from the accepted ID until the branch of its primary`() {
        let second = first.continued(as: String(repeating: "b", count: 40), at: 100, branchOffset: 150)
        let number = ReplicationHistory.number(of: first.id)

        let answers = [100, 120, 150, 151].map { second.branched(at: $0).descends(from: number) }

        #expect(answers == [true, true, true, false])
    }

    @Test func `forgets the IDs that have ended before the branch of its primary`() {
        let second = first.branched(at: 50)
        let third = second.continued(as: String(repeating: "b", count: 40), at: 50, branchOffset: 150)

        #expect(third.continues(first.id, from: 150) && !third.continues(second.id, from: 150))
    }

    @Test func `keeps the ID before its branch until it has grown`() {
        let second = first.continued(as: String(repeating: "b", count: 40), at: 100)

        #expect(second.resumeID(at: 100) == first.id)
        #expect(second.resumeID(at: 101) == second.id)
    }
}
