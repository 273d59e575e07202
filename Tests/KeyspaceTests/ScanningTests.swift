// Tests SCAN's cursor while tables are resized, and the choice of random keys.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A scan` {
    private func name(_ number: Int) -> String { "key:\(number)" }

    @Test(arguments: 0..<10, [false, true])
    func `returns every key that exists from start to end, even while tables are resized`(
        seed: UInt64,
        usesHashSlots: Bool
    ) {
        let keyspace = Keyspace(databaseCount: 1, usesHashSlots: usesHashSlots, seed: seed)
        var random = SplitMix(state: seed)
        let stayers = 50 + Int.random(in: 0..<400, using: &random)
        for number in 0..<stayers { keyspace.set(name(number), "x") }
        var visitors = 0..<0

        func disturb() {
            switch Int.random(in: 0..<4, using: &random) {
            case 0:  // grow, by up to a few doublings
                let more = Int.random(in: 0..<600, using: &random)
                for number in visitors.upperBound..<visitors.upperBound + more {
                    keyspace.set("visitor:\(number)", "y")
                }
                visitors = visitors.lowerBound..<visitors.upperBound + more
            case 1:  // shrink
                let fewer = Int.random(in: 0...visitors.count, using: &random)
                for number in visitors.prefix(fewer) { keyspace.remove("visitor:\(number)") }
                visitors = visitors.dropFirst(fewer)
            case 2: _ = keyspace.rehashSlice(budget: Int.random(in: 0..<200, using: &random))
            default: break
            }
        }
        for _ in 0..<10 {
            disturb()
            var seen: Set<[UInt8]> = []
            var cursor: UInt64 = 0
            var calls = 0
            repeat {
                let count = 1 + Int.random(in: 0..<30, using: &random)
                cursor = keyspace.scan(in: 0, from: cursor, count: count) { seen.insert($0.key.array) }
                disturb()
                calls += 1
            } while cursor != 0 && calls < 100_000

            #expect(cursor == 0, "the scan does not end; replay with seed \(seed)")
            for number in 0..<stayers {
                #expect(seen.contains(Array(name(number).utf8)), "a key is missed; replay with seed \(seed)")
            }
        }
        keyspace.checkInvariants()
    }

    @Test(arguments: [false, true])
    func `of an unchanged keyspace returns each key once`(usesHashSlots: Bool) {
        let keyspace = Keyspace(databaseCount: 1, usesHashSlots: usesHashSlots, seed: 3)
        for number in 0..<1000 { keyspace.set(name(number), "x") }
        keyspace.settle()

        var seen: [[UInt8]] = []
        var cursor: UInt64 = 0
        repeat {
            cursor = keyspace.scan(in: 0, from: cursor, count: 10) { seen.append($0.key.array) }
        } while cursor != 0

        #expect(seen.count == 1000)
        #expect(Set(seen).count == 1000)
    }

    @Test func `with count 10 visits about ten keys, and skips all empty slots before them`() {
        let keyspace = Keyspace.slotted()
        for number in 0..<100 { keyspace.set(name(number), "x") }

        var visited = 0
        let cursor = keyspace.scan(in: 0, from: 0, count: 10) { _ in visited += 1 }

        #expect((10...16).contains(visited))
        #expect(cursor != 0)
    }

    @Test(arguments: [UInt64.max, 1 << 63, 0xDEAD_BEEF_DEAD_BEEF, 16384, 12345])
    func `accepts any cursor from a client`(cursor: UInt64) {
        for keyspace in [Keyspace.standalone(), Keyspace.slotted()] {
            for number in 0..<100 { keyspace.set(name(number), "x") }
            var next = cursor
            var calls = 0
            repeat {
                next = keyspace.scan(in: 0, from: next, count: 10) { _ in }
                calls += 1
            } while next != 0 && calls < 1000
            #expect(next == 0)
        }
    }

    @Test(arguments: [UInt64.max, UInt64.max - 1, 1 << 63])
    func `accepts any cursor while the table is resized`(cursor: UInt64) {
        let keyspace = Keyspace.standalone()
        var resizedCount = 0
        for number in 0..<3000 {
            keyspace.set(name(number), "x")
            guard keyspace[0][0].isResizing else { continue }
            resizedCount += 1
            _ = keyspace.scan(in: 0, from: cursor, count: 10) { _ in }
        }
        #expect(resizedCount > 100)
    }

    @Test func `removes expired keys, and does not return them`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<200 { keyspace.set(name(number), "x", expiry: number % 2 == 0 ? .at(1_000_500) : .discard) }
        keyspace.now = 1_000_501

        var seen: [String] = []
        var cursor: UInt64 = 0
        repeat { cursor = keyspace.scan(in: 0, from: cursor, count: 10) { seen.append($0.key.text) } } while cursor != 0

        #expect(Set(seen) == Set((0..<200).filter { $0 % 2 == 1 }.map { "key:\($0)" }))
        #expect(keyspace.count(in: 0) == 100)
        #expect(keyspace.expiredCount == 100)
        keyspace.checkInvariants()
    }

    @Test func `of the keys of a slot stops when the callback returns false`() {
        let keyspace = Keyspace.slotted()
        for number in 0..<100 { keyspace.set("{tag}\(number)", "x") }
        let slot = keyspace.with("{tag}") { $0.slot }
        var seen: Set<String> = []

        keyspace.forEachKey(inSlot: slot, of: 0) { entry in
            seen.insert(entry.key.text)
            return seen.count < 30
        }

        #expect(keyspace.count(inSlot: slot, of: 0) == 100)
        #expect(keyspace.count(inSlot: slot + 1, of: 0) == 0)
        #expect(seen.count == 30)
    }
}

@Suite struct `A random key` {
    @Test(arguments: [false, true], [false, true])
    func `is chosen with equal probability`(usesHashSlots: Bool, isResizing: Bool) {
        let keyspace = Keyspace(databaseCount: 1, usesHashSlots: usesHashSlots, seed: 11)
        // The 641st key starts a resize, because the table's capacity is 640. All keys have the same hash tag, so they
        // share a table even if each slot has its own.
        let count = isResizing ? 641 : 600
        for number in 0..<count { keyspace.set("{a}\(number)", "x") }
        let slot = keyspace.with("{a}") { $0.slot }
        #expect(keyspace[0][slot].isResizing == isResizing)

        var draws: [String: Int] = [:]
        for _ in 0..<count * 200 { draws[keyspace.randomKey(in: 0)?.key.text ?? "", default: 0] += 1 }

        #expect(draws.count == count)
        // The counts have a mean of 200 and a standard deviation of 14. The tolerance is over five deviations.
        #expect(
            draws.values.allSatisfy { abs($0 - 200) < 75 },
            "\(draws.values.min() ?? 0) … \(draws.values.max() ?? 0)"
        )
    }

    @Test func `is found in a nearly empty table, and does not exist in an empty one`() {
        let keyspace = Keyspace.standalone()
        #expect(keyspace.randomKey(in: 0)?.key.text == nil)

        for number in 0..<100_000 { keyspace.set("key:\(number)", "x") }
        for number in 1..<100_000 { keyspace.remove("key:\(number)") }

        #expect(keyspace.randomKey(in: 0)?.key.text == "key:0")
    }

    @Test func `is never an expired key`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<100 { keyspace.set("key:\(number)", "x", expiry: number == 42 ? .discard : .at(1_000_001)) }
        keyspace.now = 1_000_002

        #expect(keyspace.randomKey(in: 0)?.key.text == "key:42")
        keyspace.checkInvariants()
    }
}
