// Tests when keys expire, and how expired keys are found and removed.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A key with expiry` {
    @Test func `exists until the last millisecond of its lifetime`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("k", "v", expiry: .at(1_000_100))

        keyspace.now = 1_000_100
        #expect(keyspace.get("k") == "v")

        keyspace.now = 1_000_101
        #expect(keyspace.get("k") == nil)
        #expect(keyspace.expiredCount == 1)
        #expect(keyspace.count(in: 0) == 0)
    }

    @Test func `is reported before it is removed`() {
        let keyspace = Keyspace.standalone()
        var named: [String] = []
        keyspace.onChange = {
            if case .key(let key, let database, .expired) = $0 { named.append("\(database):\(key.bytes.text)") }
        }
        keyspace.set("k", "v", expiry: .at(1_000_100), in: 1)

        keyspace.now = 2_000_000
        _ = keyspace.get("k", in: 1)

        #expect(named == ["1:k"])
    }

    @Test(arguments: [(LazyExpiry.remove, false, 0), (.hide, false, 1), (.ignore, true, 1)])
    func `is removed, hidden or kept by a lookup after it has expired`(mode: LazyExpiry, isThere: Bool, count: Int) {
        let keyspace = Keyspace.standalone()
        keyspace.set("k", "v", expiry: .at(1_000_100))
        keyspace.lazyExpiry = mode

        keyspace.now = 2_000_000

        #expect((keyspace.get("k") != nil) == isThere)
        #expect(keyspace.count(in: 0) == count)
    }

    @Test func `keeps its value when the expiry is set or removed`() {
        let keyspace = Keyspace.standalone()
        for (name, value) in [("int", "12"), ("embedded", "abc"), ("outside", String(repeating: "x", count: 5000))] {
            keyspace.set(name, value)
            keyspace.with(name) { key in
                keyspace.setExpiry(2_000_000, of: key, in: 0)
                #expect(keyspace.lookUp(key, in: 0)?.expiry == 2_000_000)
                #expect(keyspace.get(name) == value)
                #expect(keyspace.volatileCount(in: 0) == 1)

                keyspace.setExpiry(nil, of: key, in: 0)
                #expect(keyspace.lookUp(key, in: 0)?.expiry == nil)
                #expect(keyspace.get(name) == value)
                #expect(keyspace.volatileCount(in: 0) == 0)
            }
        }
    }

    @Test func `can be replaced after it has expired, even if it is only hidden`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("k", "old", expiry: .at(1_000_100))
        keyspace.lazyExpiry = .hide
        keyspace.now = 2_000_000

        keyspace.set("k", "new")

        #expect(keyspace.count(in: 0) == 1)
        #expect(keyspace.get("k") == "new")
        keyspace.checkInvariants()
    }
}

@Suite struct `Active expiry` {
    @Test(arguments: [false, true])
    func `removes exactly the expired keys, in a limited number of slices`(usesHashSlots: Bool) {
        let keyspace = Keyspace(databaseCount: 3, usesHashSlots: usesHashSlots, seed: 5)
        keyspace.now = 1_000_000
        for number in 0..<3000 {
            let expiry: ExpiryRule = number % 3 == 0 ? .at(1_000_100) : number % 3 == 1 ? .at(9_000_000) : .discard
            keyspace.set("key:\(number)", "x", expiry: expiry, in: number % 2 * 2)
        }
        keyspace.now = 1_000_101

        var slices = 0
        while keyspace.expiredCount < 1000, slices < 1000 {
            _ = keyspace.expireSlice(budget: 100)
            slices += 1
        }

        #expect(keyspace.expiredCount == 1000)
        // The limit allows one pass over all buckets, and in a cluster over all slots with keys, plus a margin.
        #expect(slices < (usesHashSlots ? 80 : 30))
        #expect(keyspace.count(in: 0) + keyspace.count(in: 2) == 2000)
        #expect(keyspace.volatileCount(in: 0) + keyspace.volatileCount(in: 2) == 1000)
        keyspace.checkInvariants()
    }

    @Test func `asks for another slice while many keys have expired`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<10_000 {
            keyspace.set("key:\(number)", "x", expiry: .at(number < 5000 ? 1_000_001 : 9_000_000))
        }
        #expect(!keyspace.expireSlice(budget: 50))

        keyspace.now = 1_000_002
        var slices = 0
        while keyspace.expireSlice(budget: 50) { slices += 1 }

        #expect(slices > 10)
        #expect(keyspace.volatileCount(in: 0) < 10_000 - slices * 50)
    }

    @Test(arguments: [10, 1])
    func `keeps the share of expired keys small if it runs whenever it asks for another slice`(percent: Int) {
        let keyspace = Keyspace.standalone(databases: 1)
        for number in 0..<20_000 { keyspace.set("key:\(number)", "x", expiry: .at(1_000_000 + Int64(number))) }
        var (most, slices) = (0, 0)

        // Twenty keys expire in every step.
        for time in stride(from: 1_000_020, to: 1_015_000, by: 20) {
            keyspace.now = Int64(time)
            while keyspace.expireSlice(budget: 8, tolerating: percent) { slices += 1 }
            let alive = 1_020_000 - time
            most = max(most, (keyspace.count(in: 0) - alive) * 100 / keyspace.count(in: 0))
        }

        #expect(most <= percent * 2 + 4)
        // The total work is bounded: a pass over all keys takes about 360 slices, and the 749 steps need fewer than 120
        // passes.
        #expect(slices < 360 * 120)
    }

    @Test func `passes quickly over keys without an expiry, and then stops asking for slices`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<50_000 {
            keyspace.set("key:\(number)", "x", expiry: number < 100 ? .at(1_000_001) : .discard)
        }
        keyspace.set("lasting", "x", expiry: .at(9_000_000))
        keyspace.now = 1_000_002

        let requests = (0..<400).map { _ in keyspace.expireSlice(budget: 2) }

        #expect(keyspace.expiredCount == 100)
        #expect(!requests.suffix(100).contains(true))
    }

    @Test func `needs slices for the keys with an expiry, and not for the others`() {
        let keyspace = Keyspace.standalone(databases: 1)
        for number in 0..<100_000 {
            keyspace.set("key:\(number)", "x", expiry: number % 5000 == 0 ? .at(1_000_001) : .discard)
        }
        keyspace.settle()
        keyspace.now = 1_000_002

        for _ in 0..<20 { _ = keyspace.expireSlice(budget: 2) }

        #expect(keyspace.expiredCount == 20)
        keyspace.checkInvariants()
    }

    @Test func `is not held up by a large database without expired keys`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<20_000 { keyspace.set("key:\(number)", "x", expiry: .at(9_000_000)) }
        for number in 0..<1000 { keyspace.set("key:\(number)", "x", expiry: .at(1_000_001), in: 1) }
        keyspace.now = 1_000_002

        for _ in 0..<4 { while keyspace.expireSlice(budget: 2) {} }

        #expect(keyspace.count(in: 1) == 0)
    }

    @Test func `does nothing if it is disabled or if expired keys are only hidden`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("k", "v", expiry: .at(1_000_001))
        keyspace.now = 2_000_000

        keyspace.isActiveExpiryEnabled = false
        _ = keyspace.expireSlice(budget: 1000)
        #expect(keyspace.count(in: 0) == 1)

        keyspace.isActiveExpiryEnabled = true
        keyspace.lazyExpiry = .hide
        _ = keyspace.expireSlice(budget: 1000)
        #expect(keyspace.count(in: 0) == 1)

        keyspace.lazyExpiry = .remove
        _ = keyspace.expireSlice(budget: 1000)
        #expect(keyspace.count(in: 0) == 0)
    }

    @Test func `estimates the average time to live without overflow`() {
        let keyspace = Keyspace.standalone()
        for number in 0..<100 { keyspace.set("key:\(number)", "x", expiry: .at(1_060_000)) }
        _ = keyspace.expireSlice(budget: 10_000)
        #expect(keyspace.averageTTL(in: 0) == 60_000)

        for number in 0..<100 { keyspace.set("far:\(number)", "x", expiry: .at(.max)) }
        _ = keyspace.expireSlice(budget: 10_000)
        #expect(keyspace.averageTTL(in: 0) > 60_000)
        #expect(keyspace.averageTTL(in: 1) == 0)
    }

    @Test func `caps the average time to live, so that sums cannot overflow`() {
        let keyspace = Keyspace.standalone()
        keyspace.set("key", "x", expiry: .at(.max))

        _ = keyspace.expireSlice(budget: 100)

        #expect(keyspace.averageTTL(in: 0) == 1 << 53)
    }
}
