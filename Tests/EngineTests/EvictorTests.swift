// Tests where a worker evicts keys, and when it must begin.

import ApusConfiguration
import ApusNodeSimulator
import Testing

@testable import ApusEngine

@Suite struct `An evictor` {
    @Test func `lets partitions take turns, and skips none for a preferred one`() {
        var evictor = EvictionTurn(partitionCount: 3)

        let chosen = [nil, 2, nil, 2, nil].map { evictor.nextPartition(preferring: $0) }

        #expect(chosen == [0, 2, 1, 2, 0])
    }

    @Test(arguments: [1, 4])
    func `refuses a write if no key may be evicted, however short its time is`(workers: Int) {
        let node = TestNode(workers: workers)
        let client = node.client()
        #expect(client.say("SET kept 1") == "+OK")

        node.configure { ($0.maxMemory, $0.maxMemoryPolicy, $0.maxMemoryEvictionTenacity) = (1, .volatileLRU, 0) }

        #expect(client.say("SET new 1").hasPrefix("-OOM"))
        #expect(client.say("DBSIZE") == ":1")
    }

    @Test func `gives a large partition as many steps as its share of the keys`() {
        var evictor = EvictionTurn(partitionCount: 3)

        let chosen = (0..<8).map { _ in
            let partition = evictor.nextPartition(preferring: nil)
            evictor.note(keyCount: [10, 35, 11][partition], in: partition)
            return partition
        }

        #expect(chosen == [0, 1, 2, 0, 1, 1, 1, 2])
    }
}

@Suite struct `A memory allowance` {
    @Test func `is the used memory and the room that is left`() {
        let allowance = MemoryAllowance(usedBytes: 100, room: 20, hasPartitions: true)

        #expect(!allowance.isExceeded(by: 120) && allowance.isExceeded(by: 121))
    }

    @Test func `does not overflow without a limit`() {
        #expect(!MemoryAllowance(usedBytes: 100, room: .max, hasPartitions: true).isExceeded(by: .max))
    }

    @Test func `is exceeded above the limit, even without partitions`() {
        #expect(MemoryAllowance(usedBytes: 0, room: -5, hasPartitions: false).isExceeded(by: 0))
    }
}
