// Tests the walk that lists keys in steps.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A walk through the names` {
    private func observedWalk(_ keyspace: Keyspace) -> NameWalk {
        NameWalk(in: keyspace, database: 0) { keyspace, slot in
            !keyspace.isHidden(slot)
        } fits: { name in
            name[0] == UInt8(ascii: "k")
        }
    }

    private func names(of walk: NameWalk) -> [String] {
        var names: [String] = []
        walk.forEachName { names.append($0.text) }
        return names.sorted()
    }

    @Test func `leaves out the keys that have expired at its end`() {
        let keyspace = Keyspace.standalone()
        for name in ["kept", "k1", "k2"] { keyspace.set(name, "v", expiry: .at(keyspace.now + 5)) }
        let walk = observedWalk(keyspace)
        #expect(walk.advance(in: keyspace, budget: .max))
        keyspace.set("kept", "v")
        keyspace.set("k3", "v", expiry: .at(keyspace.now + 9))
        for name in ["kept", "k3"] { keyspace.with(name) { keyspace.report(.key($0, database: 0, .written)) } }
        walk.end(in: keyspace, at: keyspace.now + 10)
        #expect(names(of: walk) == ["kept"])
    }

    @Test func `is outdated if a slot that it has skipped is revealed`() {
        let keyspace = Keyspace.slotted()
        keyspace.set("k", "v")
        keyspace.with("k") { keyspace.hide($0.slot) }
        let walk = observedWalk(keyspace)
        #expect(walk.advance(in: keyspace, budget: .max))
        keyspace.revealAll()
        walk.end(in: keyspace, at: keyspace.now)
        #expect(walk.isOutdated)
    }

    @Test(arguments: [false, true], 1...4)
    func `ends with each present key once, while tables grow and shrink`(isSlotted: Bool, seed: UInt64) {
        let keyspace = isSlotted ? Keyspace.slotted() : Keyspace.standalone()
        var (random, present) = (SplitMix(state: seed), Set<String>())
        func change(_ number: Int, exists: Bool) {
            let name = (number % 7 == 0 ? "other" : "key") + "{\(number % 3)}\(number)"
            if exists { keyspace.set(name, "v") } else { keyspace.remove(name) }
            if exists, name.hasPrefix("k") { present.insert(name) } else { present.remove(name) }
            keyspace.with(name) { keyspace.report(.key($0, database: 0, .written)) }
        }
        for number in 0..<2000 { change(number, exists: true) }

        let walk = observedWalk(keyspace)
        var stepCount = 0
        while !walk.advance(in: keyspace, budget: 30) {
            stepCount += 1
            // The first keys always stay, so that a smaller table has passed keys in the cursor's bucket.
            if stepCount % 6 == Int(seed) { for number in 150..<2000 { change(number, exists: stepCount % 12 > 5) } }
            for _ in 0..<10 { change(.random(in: 150..<2000, using: &random), exists: .random(using: &random)) }
            if Bool.random(using: &random) { keyspace.settle() }
        }

        walk.end(in: keyspace, at: keyspace.now)
        #expect(stepCount > 6 && !walk.isOutdated)
        #expect(names(of: walk) == present.sorted())
    }

    @Test func `is outdated only by a flush or swap of its own database`() {
        for (change, isOutdated) in [
            (KeyChange.flushed(database: 0), true), (.flushed(database: 1), false), (.swapped(1, 0), true),
            (.swapped(0, 1), true), (.swapped(1, 2), false), (.slotGone(5), true),
        ] {
            let keyspace = Keyspace.standalone(databases: 3)
            let walk = observedWalk(keyspace)
            keyspace.report(change)
            #expect(walk.isOutdated == isOutdated)
        }
    }
}
