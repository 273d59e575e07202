// Tests who may use locked keys next.

import ApusEngine
import ApusKeyspace
import ApusNodeSimulator
internal import ApusProtocol
import Testing

@testable import ApusTransactions

@Suite struct `The lock queue` {
    private let partitions = TestNode(cluster: true).core.partitions
    private var lockQueue = LockQueue()

    private func keys(_ names: String...) -> LockSet {
        var locks = LockSet()
        for name in names { locks.add(partitions.key(of: name)) }
        return locks
    }

    private mutating func admit(_ locks: LockSet, for session: Int64, holds: Bool = true) -> Bool {
        lockQueue.admit(locks, for: SessionAddress(worker: 0, id: session), holds: holds, waits: true, at: 0)
    }

    private mutating func takeCalled() -> [Int64] { lockQueue.takeCalled().map(\.id) }

    @Test mutating func `lets no transaction overtake a waiter for one of its keys`() {
        let admitted = [
            admit(keys("a"), for: 1), admit(keys("a", "b"), for: 2), admit(keys("b"), for: 3), admit(keys("c"), for: 4),
        ]
        lockQueue.release(keys("a"), at: 0)
        let called = takeCalled()

        #expect(admitted == [true, false, false, true])
        #expect(called == [2])
    }

    @Test mutating func `lets a command pass whenever its keys are free`() {
        let admitted = [
            admit(keys("a"), for: 1), admit(keys("a", "b"), for: 2), admit(keys("b"), for: 3, holds: false),
        ]

        #expect(admitted == [true, false, true])
    }

    @Test mutating func `gives a waiting command its turn before the next transaction`() {
        _ = [admit(keys("a"), for: 1), admit(keys("a"), for: 2, holds: false), admit(keys("a"), for: 3)]
        lockQueue.release(keys("a"), at: 0)
        let first = takeCalled()
        let admitted = [admit(keys("a"), for: 3), admit(keys("a"), for: 2, holds: false)]
        let second = takeCalled()

        #expect([first, second] == [[2], [3]])
        #expect(admitted == [false, true])
    }

    @Test mutating func `gives the place of a waiter that does not come to the next`() {
        _ = [admit(keys("a"), for: 1), admit(keys("a"), for: 2), admit(keys("a"), for: 3)]
        lockQueue.release(keys("a"), at: 0)
        lockQueue.dropAbsentWaiters(at: 101)
        let called = takeCalled()

        #expect(called == [2, 3])
    }

    @Test mutating func `counts a slot as all its keys`() {
        var (slot, everything) = (LockSet(), LockSet())
        slot.add(slot: partitions.key(of: "{a}").slot)
        everything.wholeDatabases = .all
        lockQueue.lock(keys("{a}1"))

        #expect([slot, everything, keys("{a}2"), keys("{a}1")].map(lockQueue.isLocked) == [true, true, false, true])
    }
}
