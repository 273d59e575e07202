// Tests the reading of RDB files that real servers have written.

import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusPersistence

@Suite struct `An RDB file of a real server` {
    /// The items that all servers have saved.
    static let commonLines = [
        "text: hello", "number: 12345", "big number: 12345678901", "compressed: abc…120", "42: the key is an integer",
        "volatile: v until 1900000000000", "list: a 1 300", "list with a long element: a xxx…9000 b",
        "integers: 1 2 300", "set: a", "large set: yyy…70", "hash: f=v n=5", "large hash: f=zzz…70",
        "sorted set: a:1.0 b:2.5", "large sorted set: www…70:1.5",
        """
        stream: 1-1:f=v 3-1:g=x last=3-1 deleted=2-1 added=3 group=group@1-1 consumer<1-1×1
        """,
        "library #!lua name=lib", "database 0", "database 3", "1 keys, 0 volatile", "other: 1", "end",
        "redis-bits = 64", "aof-base = 0",
    ]
    static let volatileHashes = [
        "hash with expiry: f=v g=w@1900000000000",
        "large hash with expiry: f=v@1900000000001 g=uuu…70@1900000000005",
    ]
    static let files: [(name: String, file: [UInt8], others: [String])] = [
        ("Redis 7.0", GoldenFile.redis7, ["version 10", "redis-ver = 7.0.15", "16 keys, 1 volatile"]),
        ("Redis 8.2", GoldenFile.redis8, ["version 12", "redis-ver = 8.2.3", "18 keys, 1 volatile"] + volatileHashes),
        (
            "Valkey 9.1", GoldenFile.valkey9,
            ["version 80", "valkey-ver = 9.1.2", "18 keys, 1 volatile"] + volatileHashes
        ),
    ]

    @Test(arguments: files, [1, 7, 100, .max])
    func `is read, in pieces of any size`(file: (name: String, file: [UInt8], others: [String]), pieces: Int) throws {
        let found = try lines(of: file.file, pieces: pieces)
            .filter { !$0.hasPrefix("ctime") && !$0.hasPrefix("used-mem") }

        #expect(found.sorted() == (Self.commonLines + file.others).sorted())
    }

    @Test func `contains the number of keys in each slot`() throws {
        let slots = ["slot 3300: 1 keys, 1 volatile", "slot 15495: 1 keys, 0 volatile"]

        #expect(try lines(of: GoldenFile.redis8Cluster).filter { $0.hasPrefix("slot") } == slots)
        #expect(try lines(of: GoldenFile.valkey9Cluster).filter { $0.hasPrefix("slot") } == slots)
    }

    @Test func `contains idle times or access frequencies`() throws {
        let (frequency, idle) = (try uses(in: GoldenFile.redis7), try uses(in: GoldenFile.valkey9))

        #expect(
            frequency.count == 17
                && frequency.allSatisfy { [.frequency(5), .frequency(6), .frequency(7)].contains($0) }
        )
        #expect(idle.count == 19 && idle.allSatisfy { $0 == .idleSeconds(0) })
        #expect(try uses(in: GoldenFile.redis8) == [])
    }

    private func uses(in file: [UInt8]) throws -> [RDBAccess] {
        try items(of: file).compactMap { item in
            guard case .key(let key) = item else { return nil }
            return key.access
        }
    }

    @Test(arguments: files)
    func `is refused wherever it is cut`(file: (name: String, file: [UInt8], others: [String])) {
        for count in 0..<file.file.count {
            let error = #expect(throws: RDBFileError.self) { try items(of: Array(file.file.prefix(count))) }
            #expect(error?.reason == .endsTooEarly && error?.offset == count)
        }
    }

    @Test(arguments: files)
    func `is refused with a bit of any byte changed`(file: (name: String, file: [UInt8], others: [String])) {
        for index in file.file.indices {
            var changed = file.file
            changed[index] ^= 1 << UInt8(index % 8)
            #expect(throws: RDBFileError.self, "byte \(index)") { try items(of: changed) }
        }
    }

    /// Without the checksum, the changed data reach the decoders.
    @Test(arguments: files, 0..<100)
    func `is read or refused with changed bytes and huge lengths`(
        file: (name: String, file: [UInt8], others: [String]),
        seed: UInt64
    ) {
        var random = SeededGenerator(seed: seed)
        var rules = RDBReadingRules()
        (rules.checksChecksum, rules.skipsModuleData) = (false, true)
        for _ in 0..<20 {
            let keyspace = Keyspace(databaseCount: 4, seed: 1)
            var changed = file.file
            for _ in 0...Int.random(in: 0..<3, using: &random) {
                let index = Int.random(in: 9..<changed.count, using: &random)
                switch Int.random(in: 0..<4, using: &random) {
                case 0: changed.replaceSubrange(index...index, with: [0x80, 0xFF, 0xFF, 0xFF, 0xFF])
                case 1: changed.replaceSubrange(index...index, with: [0x81, 0x7F] + [UInt8](repeating: 0xFF, count: 7))
                case 2: changed.replaceSubrange(index...index, with: [0x81] + [UInt8](repeating: 0xFF, count: 8))
                default: changed[index] = UInt8.random(in: 0...255, using: &random)
                }
            }
            let result = Result { try lines(of: changed, pieces: 300, rules, in: keyspace) }
            if case .failure(let error) = result { #expect(error is RDBFileError, "replay with seed \(seed)") }
        }
    }
}
