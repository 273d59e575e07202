// Tests the hash table of keys: its size, its resizes, and its chained buckets.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A table` {
    @Test func `needs 64 bytes, and allocates nothing while it is empty`() {
        #expect(MemoryLayout<Table>.size <= 64)

        let keyspace = Keyspace.standalone()
        let bytes = keyspace.usedBytes
        keyspace.set("k", "v")
        #expect(keyspace.usedBytes == bytes + 16 + 64)  // An entry and one bucket.
        keyspace.remove("k")
        #expect(keyspace.usedBytes == bytes)
    }

    @Test func `needs less than 14 bytes of buckets for a key at any size`() {
        let keyspace = Keyspace.standalone(databases: 1)
        for number in 1...45_000 {
            keyspace.set("key:\(number)", "x")
            guard number >= 20_000, number % 250 == 0 else { continue }
            keyspace.settle()
            #expect(keyspace[0][0].bucketBytes < 14 * number)
        }
    }

    @Test func `moves few buckets per operation while it grows to 250,000 keys and shrinks again`() {
        let keyspace = Keyspace.standalone(databases: 1)
        let count = 250_000
        var mostMoved = 0
        var resizes = 0

        func watch(_ operation: () -> Void) {
            let before = keyspace[0][0]
            operation()
            let after = keyspace[0][0]
            if !before.isResizing, after.isResizing { resizes += 1 }
            if before.isResizing {
                mostMoved = max(mostMoved, (after.isResizing ? after.movedCount : before.old.count) - before.movedCount)
            }
        }
        for number in 0..<count { watch { keyspace.set("key:\(number)", "x") } }
        let bucketsWhenFull = keyspace[0][0].buckets.count
        for number in 0..<count { watch { keyspace.remove("key:\(number)") } }
        keyspace.settle()

        #expect(bucketsWhenFull == 32_768)  // The smallest power of two with room for all keys.
        #expect(resizes >= 15)
        #expect(mostMoved <= 16)
        #expect(keyspace[0][0].buckets.isEmpty)
        keyspace.checkInvariants()
    }

    @Test(arguments: [false, true])
    func `keeps its chains short if entries are inserted without lookups`(isReserved: Bool) {
        let keyspace = Keyspace.standalone()
        defer { extendLifetime(keyspace) }
        let environment = keyspace.environment
        var table = Table()
        if isReserved { table.reserve(50_000, in: environment) }
        for number in 0..<50_000 {
            Array("key:\(number)".utf8).withBytes { key in
                let entry = Entry.make(key, expiry: nil, payload: .integer(0), memory: environment.memory)
                table.insert(entry, hash: environment.hasher.hash(of: key), in: environment)
            }
        }

        #expect(table.buckets.count == 8192)
        #expect(table.chainedCount < 4096)
        table.checkInvariants(in: environment)
        var budget = Int.max
        _ = table.freeSlice(budget: &budget, memory: environment.memory) { $0.free(to: environment.memory) }
    }

    /// An RDB file announces its number of keys. A wrong number must not cause a huge allocation.
    @Test(arguments: [
        (100_000, 16_384, 3),  // The smallest power of two with room for all keys.
        (Int.max, 32_768, 3),  // The table grows at most eightfold per step: 512, 4096, 32,768.
        (0, 16_384, 15),  // Without a hint, the table doubles, starting from one bucket.
    ])
    func `grows in few steps if the number of keys is known`(expected: Int, bucketCount: Int, mostResizes: Int) {
        let keyspace = Keyspace.standalone(databases: 1)
        var resizes = 0
        for number in 0..<100_000 {
            let before = keyspace[0][0].buckets.count
            if number % 500 == 0 { keyspace.expect(expected, in: 0) }
            keyspace.set("key:\(number)", "x")
            if keyspace[0][0].buckets.count != before { resizes += 1 }
        }
        keyspace.settle()

        #expect(keyspace[0][0].buckets.count == bucketCount)
        #expect(resizes <= mostResizes)
        #expect(keyspace.count(in: 0) == 100_000)
        for number in 0..<100_000 { #expect(keyspace.get("key:\(number)") == "x") }
        keyspace.checkInvariants()
    }

    @Test func `chains buckets if many keys share one, and removes the chains again`() {
        let keyspace = Keyspace.standalone(databases: 1)
        let bytes = keyspace.usedBytes
        // Keys that share a bucket in every table with up to 1024 buckets.
        let names = (0..<100_000).lazy.map { "key:\($0)" }.filter { keyspace.with($0) { $0.hash & 1023 == 0 } }.prefix(
            60
        )
        #expect(names.count == 60)

        for (count, name) in names.enumerated() {
            keyspace.set(name, name)
            #expect(keyspace.count(in: 0) == count + 1)
            keyspace.checkInvariants()
        }
        #expect(keyspace[0][0].chainedCount == 7)  // Seven buckets with eight keys each, and one with four.
        for name in names { #expect(keyspace.get(name) == name) }

        var random = SplitMix(state: 7)
        for name in names.shuffled(using: &random) {
            #expect(keyspace.remove(name))
            #expect(keyspace.get(name) == nil)
            keyspace.checkInvariants()
        }
        #expect(keyspace.usedBytes == bytes)
    }
}
