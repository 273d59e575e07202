// Tests the memory of each database. `checkInvariants` compares the accounts with the keys in the random tests, too.

import ApusProtocol
import Testing

@testable import ApusKeyspace

private let kilobyte = String(repeating: "x", count: 1000)

private func filled() -> Keyspace {
    let keyspace = Keyspace.standalone(databases: 3)
    for number in 0..<1000 {
        keyspace.set("key:\(number)", kilobyte, in: 1)
        if number < 100 { keyspace.set("key:\(number)", kilobyte, in: 2) }
    }
    return keyspace
}

extension Keyspace {
    fileprivate var growth: [Int: Int] {
        var growth: [Int: Int] = [:]
        reportGrowth { growth[$0] = $1 }
        return growth
    }
}

@Suite struct `The account of a database` {
    @Test func `has its keys and no others`() {
        let keyspace = filled()

        #expect(keyspace.usedBytes(in: 0) == 0)
        #expect((1_000_000..<1_100_000).contains(keyspace.usedBytes(in: 1)))
        #expect((100_000..<110_000).contains(keyspace.usedBytes(in: 2)))
        keyspace.checkInvariants()
    }

    @Test func `is empty after a flush, before the values are freed`() {
        let keyspace = filled()
        let other = keyspace.usedBytes(in: 2)

        keyspace.flush(1, lazily: true)
        #expect(keyspace.usedBytes(in: 1) == 0 && keyspace.hasGarbage)

        #expect(keyspace.get("key:1", in: 2) != nil)
        keyspace.settle()
        #expect(keyspace.usedBytes(in: 1) == 0 && keyspace.usedBytes(in: 2) <= other)
        keyspace.checkInvariants()
    }

    @Test func `is reported once for each change, also after a swap`() {
        let keyspace = filled()
        let (large, small) = (keyspace.usedBytes(in: 1), keyspace.usedBytes(in: 2))
        #expect(keyspace.growth == [1: large, 2: small])
        #expect(keyspace.growth == [:])

        keyspace.swap(1, 2)

        #expect(keyspace.growth == [1: small - large, 2: large - small])
    }

    @Test func `follows a value whose table resizes while the result of a command is built`() {
        let keyspace = Keyspace.standalone(databases: 2)
        let source = keyspace.with("source") { keyspace.make(SortedSetValue.self, under: $0, in: 0) }

        for number in 0..<20_000 {
            Array("m\(number)".utf8).withBytes { member in
                _ = keyspace.makeDetached(SortedSetValue.self, key: member) { result in
                    if source.find(member) == nil { result.insert(member, score: 0) }
                }
                source.insert(member, score: 0)
            }
        }

        keyspace.checkInvariants()
        #expect(keyspace.usedBytes(in: 0) == keyspace.accountedBytes(of: keyspace[0][0]))
    }

    @Test func `shrinks by evictions that spare the other databases`() {
        let keyspace = filled()
        keyspace.evictionPolicy = EvictionPolicy(order: .random, isVolatileOnly: false, sampleCount: 5)
        #expect(keyspace.evict(), "this fills the common pool with candidates")
        let count = keyspace.count(in: 1)

        while keyspace.reclaim(from: 2) {}
        keyspace.settle()

        #expect(keyspace.count(in: 1) == count && keyspace.usedBytes(in: 2) == 0)
    }
}
