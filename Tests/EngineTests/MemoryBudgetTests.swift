// Tests the calculation of free memory, and of the time during which the limit was exceeded.

import Testing

@testable import ApusEngine

@Suite struct `The memory budget` {
    @Test func `is unlimited without maxmemory`() {
        let budget = MemoryBudget()
        budget.keysDidGrow(by: 1 << 50)
        #expect(budget.room == .max)
    }

    @Test func `subtracts the memory of keys, clients and the process`() {
        let budget = MemoryBudget()
        budget.setLimit(1000)
        budget.noteBase(100, isFirst: true)
        budget.keysDidGrow(by: 300)
        budget.clientsDidGrow(by: 50)
        #expect(budget.room == 550)

        budget.keysDidGrow(by: 600)
        #expect(budget.room == -50)
        budget.setLimit(0)
        #expect(budget.room == .max)
    }

    @Test func `does not count clients that are about to be closed`() {
        let budget = MemoryBudget()
        budget.setLimit(1000)
        budget.setClientLimit(300)
        budget.clientsDidGrow(by: 1010)
        #expect(budget.room == 700)

        budget.setClientLimit(.max)
        #expect(budget.room == -10)
    }

    @Test func `lets clients use the free memory, and a fiftieth of the limit beyond it`() {
        let budget = MemoryBudget()
        budget.setLimit(1000)
        budget.keysDidGrow(by: 900)
        budget.noteKeys()

        budget.clientsDidGrow(by: 5000)
        #expect(budget.room == -20)

        budget.keysDidGrow(by: -20)
        budget.noteKeys()
        #expect(budget.room == 0)
    }

    @Test func `keeps clients from displacing the keys that were written since the last tick`() {
        let budget = MemoryBudget()
        budget.setLimit(1000)
        budget.noteKeys()
        budget.keysDidGrow(by: 900)

        budget.clientsDidGrow(by: 5000)

        #expect(budget.room == -20)
    }

    @Test func `follows a lasting change of the process's own memory, but not a short one`() {
        let budget = MemoryBudget()
        budget.noteBase(10 << 20, isFirst: true)
        budget.noteBase(50 << 20)
        #expect(budget.baseBytes == 10 << 20)
        budget.noteBase(60 << 20)
        #expect(budget.baseBytes == 50 << 20)
    }

    @Test func `measures the time during which it was exceeded`() {
        let budget = MemoryBudget()
        budget.noteExceeded(true, at: 1_000_000)
        budget.noteExceeded(true, at: 3_000_000)
        #expect(budget.currentTimeExceeded(at: 6_000_000) == 5)

        budget.noteExceeded(false, at: 6_000_000)
        #expect(budget.currentTimeExceeded(at: 9_000_000) == 0)
        #expect(budget.totalTimeExceeded(at: 9_000_000) == 5)
        budget.resetStatistics()
        #expect(budget.totalTimeExceeded(at: 9_000_000) == 0)
    }
}
