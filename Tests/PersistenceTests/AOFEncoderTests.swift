// Tests the writing of append-only files: commands, timestamps and blocks, and the base file without RDB.

import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusPersistence

@Suite struct `The encoder of append-only files` {
    @Test func `selects databases where they change`() throws {
        var encoder = AOFEncoder(hasTimestamps: false)
        let transaction = command("MULTI") + command("SELECT 3") + command("SET c 3") + command("EXEC")
        command("SET a 1").withBytes { encoder.append($0, in: 0, at: 0, logOffset: 1) }
        command("SET b 2").withBytes { encoder.append($0, in: 0, at: 0, logOffset: 2) }
        transaction.withBytes { encoder.append($0, in: 1, endingIn: 3, at: 0, logOffset: 3) }
        command("SET d 4").withBytes { encoder.append($0, in: 3, at: 0, logOffset: 4) }

        let expected = [
            "SELECT 0", "SET a 1", "SET b 2", "SELECT 1", "MULTI", "SELECT 3", "SET c 3", "EXEC", "SET d 4", "offset 4",
        ]
        #expect(try read(encoder.take()).lines == expected)
        #expect(encoder.isEmpty && encoder.take().isEmpty)
    }

    @Test func `notes the last position in the replication history once per write`() throws {
        var encoder = AOFEncoder(hasTimestamps: false)
        var position = AOFPosition(history: String(repeating: "ab12", count: 10), offset: 70, database: 0)
        for offset in [70, 99] {
            position.offset = Int64(offset)
            command("SET a 1").withBytes { encoder.append($0, in: 0, at: 0, logOffset: 1, position: position) }
        }
        #expect(try read(encoder.take()).lines == ["SELECT 0", "SET a 1", "SET a 1", "at 99 in ab1", "offset 1"])

        position.offset = 120
        encoder.mark(position)
        #expect(try read(encoder.take()).lines == ["at 120 in ab1", "offset 1"])
        #expect(encoder.take().isEmpty)
    }

    /// `redis-check-aof --truncate-to-timestamp` cuts a file at a timestamp, and the cut must not split a block.
    @Test func `writes timestamps between blocks`() throws {
        var encoder = AOFEncoder(hasTimestamps: true)
        for (index, seconds) in [5, 5, 6, 6].enumerated() {
            command("SET a \(index)").withBytes {
                encoder.append($0, in: 0, at: Int64(seconds), logOffset: Int64(index))
            }
        }

        let expected = [
            "time 5", "SELECT 0", "SET a 0", "SET a 1", "offset 1", "time 6", "SET a 2", "SET a 3", "offset 3",
        ]
        #expect(try read(encoder.take()).lines == expected)
    }

    /// The checksum of "12345#]5 6789 " was computed by another program.
    @Test func `surrounds the commands of one write with a length, a log offset and a checksum`() {
        var block = AOFBlock()
        Array("12345".utf8).withBytes { block.update(with: $0) }

        #expect(block.end(logOffset: 6789) == Array("#]5 6789 79e1e2e810547dc7\r\n".utf8))
    }
}

@Suite struct `A base file of commands` {
    private func commands(for keyspace: Keyspace) throws -> [String] {
        var file: [UInt8] = []
        var encoder = AOFBaseEncoder(logOffset: 7) { file.append($0) }
        Array("#!lua".utf8).withBytes { encoder.write(library: $0) }
        for database in 0..<4 where keyspace.count(in: database) > 0 {
            encoder.begin(database: database)
            keyspace.forEachKey(in: database) { encoder.write($0, in: keyspace) }
        }
        encoder.finish()
        let (lines, end) = try read(file)
        #expect(end == .complete)
        return lines
    }

    /// Redis 7.0.15, Redis 8.2.3 and Valkey 9.1.2 load the same data from these commands as from the RDB file.
    @Test func `creates every type again`() throws {
        let lines = try commands(for: try loaded(GoldenFile.redis8))
        let expected = [
            "FUNCTION LOAD #!lua", "SELECT 0", "SET text hello", "SET number 12345", "SET volatile v",
            "PEXPIREAT volatile 1900000000000", "RPUSH list a 1 300", "SADD integers 1 2 300", "HMSET hash f v n 5",
            "ZADD sorted set 1 a 2.5 b", "HSETEX hash with expiry PXAT 1900000000000 FIELDS 1 g w",
            "HMSET hash with expiry f v", "XADD stream 1-1 f v", "XADD stream 3-1 g x",
            "XSETID stream 3-1 ENTRIESADDED 3 MAXDELETEDID 2-1", "XGROUP CREATE stream group 1-1 ENTRIESREAD -1",
            "SELECT 3", "SET other 1", "offset 7",
        ]

        for line in expected { #expect(lines.contains(line)) }
        #expect(
            lines.contains {
                $0.hasPrefix("XCLAIM stream group consumer 0 1-1 TIME 1797508638478 RETRYCOUNT 1 JUSTID FORCE")
            }
        )
    }

    @Test func `adds at most 64 elements with each command`() throws {
        let keyspace = Keyspace(databaseCount: 4, seed: 1)
        Array("l".utf8).withBytes { name in
            let list = keyspace.make(ListValue.self, under: keyspace.key(name), in: 0)
            for _ in 0..<130 { Array("x".utf8).withBytes { list.push($0, at: .tail) } }
        }

        let counts = try commands(for: keyspace).filter { $0.hasPrefix("RPUSH") }.map {
            $0.split(separator: " ").count - 2
        }
        #expect(counts == [64, 64, 2])
    }

    @Test func `passes large values on in pieces, and ends a block after them`() throws {
        let keyspace = Keyspace(databaseCount: 4, seed: 1)
        for name in ["a", "b"] {
            Array(name.utf8).withBytes { name in
                let value = [UInt8](repeating: 1, count: 200_000)
                value.withBytes { _ = keyspace.set(keyspace.key(name), in: 0, to: $0) }
            }
        }
        var (file, pieces): ([UInt8], [Int]) = ([], [])
        var encoder = AOFBaseEncoder(logOffset: 7) {
            file.append($0)
            pieces.append($0.count)
        }
        keyspace.forEachKey(in: 0) { encoder.write($0, in: keyspace) }
        encoder.finish()

        #expect(pieces.max() == 200_000)
        #expect(try read(file).lines.count { $0 == "offset 7" } == 2)
    }

    @Test func `creates a stream without entries`() throws {
        let empty = "fe00 13 0173 00 00 0501 0000 0401 03 00"
        let lines = try commands(for: try loaded(file("REDIS0010", bytes(hex: empty))))

        #expect(lines.contains("XADD s MAXLEN 0 0-1 x y"))
        #expect(lines.contains("XSETID s 5-1 ENTRIESADDED 3 MAXDELETEDID 4-1"))
    }
}
