// Tests slots that are hidden during an import: counts, scans, active expiry and eviction skip their keys.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A hidden slot` {
    /// Both keys are in slot 3443.
    private let names = ["user1000", "{user1000}.following"]

    private func visible(_ keyspace: Keyspace) -> Set<String> {
        var names: Set<String> = []
        keyspace.forEachKey(in: 0) { names.insert($0.key.text) }
        return names
    }

    @Test func `has keys that can be found, but are not counted or listed`() {
        let keyspace = Keyspace.slotted()
        keyspace.set("other", "1")
        keyspace.set(names[0], "2")
        keyspace.hide(3443)
        keyspace.set(names[1], "3", expiry: .at(keyspace.now + 10))
        keyspace.checkInvariants()

        #expect(names.map { keyspace.get($0) } == ["2", "3"])
        #expect(keyspace.count(in: 0) == 1)
        #expect(keyspace.volatileCount(in: 0) == 0)
        #expect(visible(keyspace) == ["other"])
        #expect((0..<50).allSatisfy { _ in keyspace.randomKey(in: 0)?.key.text == "other" })
        var scanned: [String] = []
        #expect(keyspace.scan(in: 0, from: 0, count: 100) { scanned.append($0.key.text) } == 0)
        #expect(scanned == ["other"])

        keyspace.reveal(3443)
        keyspace.checkInvariants()
        #expect(keyspace.count(in: 0) == 3)
        #expect(keyspace.volatileCount(in: 0) == 1)
        #expect(visible(keyspace) == Set(names + ["other"]))
    }

    @Test func `loses no key to expiry or eviction`() {
        let keyspace = Keyspace.slotted()
        keyspace.evictionPolicy = EvictionPolicy(order: .random, isVolatileOnly: false, sampleCount: 5)
        keyspace.hide(3443)
        keyspace.set(names[0], "1", expiry: .at(keyspace.now + 10))
        keyspace.now += 1000

        _ = keyspace.expireSlice(budget: 100_000)

        #expect(!keyspace.evict())
        #expect(keyspace.count(inSlot: 3443, of: 0) == 1)
        keyspace.reveal(3443)
        _ = keyspace.expireSlice(budget: 100_000)
        #expect(keyspace.count(inSlot: 3443, of: 0) == 0)
        keyspace.checkInvariants()
    }

    @Test func `stays hidden and is emptied if all keys are deleted`() {
        let keyspace = Keyspace.slotted()
        keyspace.hide(3443)
        keyspace.set(names[0], "1")

        keyspace.flushAll(lazily: false)
        keyspace.set(names[1], "1")

        #expect(keyspace.get(names[0]) == nil)
        #expect(keyspace.count(in: 0) == 0)
        keyspace.checkInvariants()
    }
}
