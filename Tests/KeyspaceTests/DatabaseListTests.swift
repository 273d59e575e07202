// Tests that work on few of many databases finds their keys, wherever these have come from.

import Testing

@testable import ApusKeyspace

@Suite struct `Among many databases` {
    private let keyspace = Keyspace.standalone(databases: 1000)

    @Test func `only those with keys are used`() {
        for database in [900, 7] { keyspace.set("key", "value", in: database) }
        #expect(keyspace.usedDatabases == [7, 900] && keyspace.totalCount == 2)

        #expect(keyspace.flushAll(lazily: false) == 2)
        #expect(keyspace.usedDatabases.isEmpty)
    }

    @Test(arguments: [false, true])
    func `keys expire after they were swapped or staged`(isStaged: Bool) {
        keyspace.set("key", "value", expiry: .at(keyspace.now + 1), in: isStaged ? keyspace.staged(500) : 3)
        if isStaged { keyspace.adoptStaged(lazily: false) } else { keyspace.swap(3, 500) }
        keyspace.now += 2

        _ = keyspace.expireSlice(budget: 10)

        #expect(keyspace.count(in: 500) == 0 && keyspace.expiredCount == 1)
    }

    @Test(arguments: [false, true])
    func `eviction reaches each one, also after it was empty`(isVolatileOnly: Bool) {
        keyspace.evictionPolicy = EvictionPolicy(order: .idleTime, isVolatileOnly: isVolatileOnly, sampleCount: 5)
        for _ in 0..<2 {
            for database in [999, 0, 40] { keyspace.set("key", "value", expiry: .at(.max), in: database) }

            #expect((0..<4).map { _ in keyspace.evict() } == [true, true, true, false])
        }
    }
}
