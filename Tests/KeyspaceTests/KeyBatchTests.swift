// Tests that prefetching a `KeyBatch` gives each key the same hash and slot as a single lookup does.

import ApusProtocol
import Testing

@testable import ApusKeyspace

@Suite struct `A batch of keys` {
    /// Adds a string, and a small and a large hash, set and sorted set.
    private func filled(_ keyspace: Keyspace) -> Keyspace {
        keyspace.set("string", "value")
        for (size, count) in [("small", 3), ("large", 2000)] {
            keyspace.with("hash:\(size)") { key in
                let hash = keyspace.make(HashValue.self, under: key, in: 0)
                for index in 0..<count { Array("e\(index)".utf8).withBytes { _ = hash.set($0, to: $0) } }
            }
            keyspace.with("set:\(size)") { key in
                let set = keyspace.make(SetValue.self, under: key, in: 0)
                for index in 0..<count { Array("e\(index)".utf8).withBytes { _ = set.insert($0) } }
            }
            keyspace.with("zset:\(size)") { key in
                let set = keyspace.make(SortedSetValue.self, under: key, in: 0)
                for index in 0..<count { Array("e\(index)".utf8).withBytes { set.insert($0, score: Double(index)) } }
            }
        }
        return keyspace
    }

    @Test(arguments: [false, true])
    func `has the same hashes as single keys, whatever elements are looked up`(usesHashSlots: Bool) {
        let keyspace = filled(Keyspace(databaseCount: 1, usesHashSlots: usesHashSlots, seed: 4711))
        let names = [
            "gone", "string", "hash:small", "hash:large", "set:small", "set:large", "zset:small", "zset:large",
        ]
        // Each key occurs once alone, and then three times in a row. Every fourth element is in no collection.
        let words = (names + names.flatMap { [$0, $0, $0] }).map { Array($0.utf8) }
        let elements = [[UInt8]]((0..<words.count).map { Array(($0 % 4 == 1 ? "none" : "e\($0)").utf8) })
        let (keys, sought) = (OwnedArguments(words), OwnedArguments(elements))
        let batch = KeyBatch()

        for index in 0..<words.count {
            _ = batch.append(keys.arguments[index])
            batch.appendElement(sought.arguments[index])
        }
        keyspace.prepare(batch, in: 0)

        #expect(batch.count == KeyBatch.capacity)
        for index in 0..<words.count {
            let single = keyspace.key(keys.arguments[index])
            #expect(batch[index].hash == single.hash && batch[index].slot == single.slot)
            #expect(keyspace.contains(batch[index], in: 0) == (words[index] != Array("gone".utf8)))
        }
        withExtendedLifetime((keys, sought)) {}
        batch.removeAll()
        #expect(batch[.none]?.hash == nil && batch.count == 0)
    }
}
