// Tests who may use reserved keys next.

import ApusEngine
import ApusKeyspace
import ApusNodeSimulator
import Testing

@testable import ApusTransactions

@Suite struct `The turnstile` {
    private let partitions = TestNode(cluster: true).core.partitions
    private var turnstile = Turnstile()

    private func keys(_ names: String...) -> Footprint {
        var footprint = Footprint()
        for name in names { footprint.add(partitions.key(of: name)) }
        return footprint
    }

    private mutating func admit(_ footprint: Footprint, for session: Int64, reserves: Bool = true) -> Bool {
        turnstile.admit(footprint, for: Waiter(worker: 0, session: session), reserves: reserves, waits: true, at: 0)
    }

    private mutating func takeCalled() -> [Int64] { turnstile.takeCalled().map(\.session) }

    @Test mutating func `lets no reservation overtake a waiter for one of its keys`() {
        let admitted = [
            admit(keys("a"), for: 1), admit(keys("a", "b"), for: 2), admit(keys("b"), for: 3), admit(keys("c"), for: 4),
        ]
        turnstile.release(keys("a"), at: 0)
        let called = takeCalled()

        #expect(admitted == [true, false, false, true])
        #expect(called == [2])
    }

    @Test mutating func `lets a command pass whenever its keys are free`() {
        let admitted = [
            admit(keys("a"), for: 1), admit(keys("a", "b"), for: 2), admit(keys("b"), for: 3, reserves: false),
        ]

        #expect(admitted == [true, false, true])
    }

    @Test mutating func `gives a waiting command its turn before the next reservation`() {
        _ = [admit(keys("a"), for: 1), admit(keys("a"), for: 2, reserves: false), admit(keys("a"), for: 3)]
        turnstile.release(keys("a"), at: 0)
        let first = takeCalled()
        let admitted = [admit(keys("a"), for: 3), admit(keys("a"), for: 2, reserves: false)]
        let second = takeCalled()

        #expect([first, second] == [[2], [3]])
        #expect(admitted == [false, true])
    }

    @Test mutating func `gives the place of a waiter that does not come to the next`() {
        _ = [admit(keys("a"), for: 1), admit(keys("a"), for: 2), admit(keys("a"), for: 3)]
        turnstile.release(keys("a"), at: 0)
        turnstile.dropLatecomers(at: 101)
        let called = takeCalled()

        #expect(called == [2, 3])
    }

    @Test mutating func `counts a slot as all its keys`() {
        var (slot, everything) = (Footprint(), Footprint())
        slot.add(slot: partitions.key(of: "{a}").slot)
        everything.isEverything = true
        turnstile.reserve(keys("{a}1"))

        #expect([slot, everything, keys("{a}2"), keys("{a}1")].map(turnstile.isReserved) == [true, true, false, true])
    }
}
