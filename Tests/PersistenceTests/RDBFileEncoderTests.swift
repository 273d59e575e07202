// Tests the writing of RDB files.

import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusPersistence

/// Loads the keys of `file` into a new keyspace.
func loaded(_ file: [UInt8]) throws -> Keyspace {
    let keyspace = Keyspace(databaseCount: 4, seed: 1)
    for case .key(let key) in try items(of: file) { #expect(try key.load(into: keyspace) == .done) }
    return keyspace
}

extension RDBFileEncoder {
    fileprivate mutating func write(_ keyspace: Keyspace) {
        for database in 0..<4 where keyspace.count(in: database) > 0 {
            begin(
                database: database,
                keyCount: keyspace.count(in: database),
                volatileCount: keyspace.volatileCount(in: database)
            )
            keyspace.forEachKey(in: database) { write($0, in: keyspace) }
        }
    }
}

/// Encodes `keyspace` as an RDB file. Returns the file, and the size of the largest block that the encoder emitted.
private func save(
    _ keyspace: Keyspace,
    version: RDBVersion,
    compressing: Bool = true,
    hasChecksum: Bool = true
) -> (file: [UInt8], greatestBlock: Int) {
    var (saved, greatest): ([UInt8], Int) = ([], 0)
    var encoder = RDBFileEncoder(
        version: version,
        compresses: compressing,
        hasChecksum: hasChecksum,
        facts: [("aof-base", "1")]
    ) {
        saved.append($0)
        greatest = max(greatest, $0.count)
    }
    Array("#!lua name=l".utf8).withBytes { encoder.write(library: $0) }
    encoder.write(keyspace)
    encoder.finish()
    return (saved, greatest)
}

@Suite struct `The encoder of RDB files` {
    private static let libraryLines = ["aof-base = 1", "library #!lua name=l"]

    static let files: [(file: [UInt8], version: RDBVersion)] = [
        (GoldenFile.redis7, .redis7), (GoldenFile.redis7, .valkey8), (GoldenFile.redis8, .valkey9),
        (GoldenFile.valkey9, .valkey9),
    ]

    @Test(arguments: files)
    func `writes what a reader has read`(golden: [UInt8], version: RDBVersion) throws {
        let keys = try lines(of: golden).filter { $0.contains(": ") || $0.contains("keys") }

        for compressing in [true, false] {
            let saved = save(try loaded(golden), version: version, compressing: compressing).file
            let lines = try lines(of: saved)

            #expect(lines[0] == "version \(version.number)")
            #expect(Array(lines[1...2]) == Self.libraryLines)
            #expect(lines.filter { $0.contains(": ") || $0.contains("keys") }.sorted() == keys.sorted())
        }
    }

    @Test func `chooses the version that the data need, if it keeps the file in memory`() throws {
        for (golden, version) in [(GoldenFile.redis7, 10), (GoldenFile.redis8, 80)] {
            var encoder = RDBFileEncoder(facts: [])
            encoder.write(try loaded(golden))

            #expect(try lines(of: encoder.finish())[0] == "version \(version)")
        }
    }

    @Test func `writes idle times or access frequencies if eviction uses them`() throws {
        let keyspace = try loaded(file("REDIS0010", bytes(hex: "f807 00 016b 0176")))
        func access() throws -> RDBAccess? {
            for case .key(let key) in try items(of: save(keyspace, version: .redis7).file) { return key.access }
            return nil
        }

        #expect(try access() == nil)
        keyspace.evictionPolicy = EvictionPolicy(order: .idleTime, isVolatileOnly: false, sampleCount: 5)
        #expect(try access() == .idleSeconds(7))
        keyspace.accessRecord = .frequency(logFactor: 10, decayMinutes: 0)
        #expect(try access().map { if case .frequency = $0 { true } else { false } } == true)
    }

    @Test func `leaves the checksum out if it is not wanted`() throws {
        let saved = save(try loaded(GoldenFile.redis7), version: .redis7, hasChecksum: false).file

        #expect(saved.suffix(8) == [0, 0, 0, 0, 0, 0, 0, 0])
        #expect(try lines(of: saved).last == "end")
    }

    /// The encoder must flush its buffer while it writes a large set or sorted set. A large string is passed on as one
    /// block.
    @Test func `passes large values on in small blocks`() throws {
        let keyspace = Keyspace(databaseCount: 4, seed: 1)
        func key(_ name: String, _ body: (Key) -> Void) { Array(name.utf8).withBytes { body(keyspace.key($0)) } }
        key("set") { name in
            let set = keyspace.make(SetValue.self, under: name, in: 0)
            for number in 0..<50_000 { withIntegerText(Int64(number)) { _ = set.insert($0) } }
        }
        key("sorted set") { name in
            let set = keyspace.make(SortedSetValue.self, under: name, in: 0)
            for number in 0..<20_000 { withIntegerText(Int64(number)) { set.insert($0, score: Double(number)) } }
        }
        #expect(save(keyspace, version: .redis7, compressing: false).1 < 70_000)
        key("string") { name in
            [UInt8](repeating: 1, count: 1 << 20).withBytes { _ = keyspace.set(name, in: 0, to: $0) }
        }

        let (saved, greatestBlock) = save(keyspace, version: .redis7, compressing: false)

        let lengths = try items(of: saved).compactMap { item in
            if case .key(let key) = item { key.byteCount } else { nil }
        }
        // Integers take 2, 3 or 5 bytes, a score 8, and each count or length 5.
        let set = 128 * 2 + (32_768 - 128) * 3 + (50_000 - 32_768) * 5 + 5
        let sortedSet = 128 * 2 + (20_000 - 128) * 3 + 20_000 * 8 + 5
        #expect(Set(lengths) == [set, sortedSet, 1 << 20 + 5])
        #expect(greatestBlock == 1 << 20)
    }
}
