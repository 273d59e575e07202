// Tests the reading of append-only files: whole, incomplete and damaged ones, in pieces of any size.

import ApusProtocol
import Testing

@testable import ApusPersistence

/// A command in RESP, from words with spaces between them.
func command(_ text: String) -> [UInt8] {
    let words = text.split(separator: " ")
    return Array("*\(words.count)\r\n".utf8) + words.flatMap { Array("$\($0.utf8.count)\r\n\($0)\r\n".utf8) }
}

/// Reads a file that arrives in pieces. Returns a line for each item, and how the file ends.
func read(_ file: [UInt8], pieces: Int = .max) throws(AOFError) -> (lines: [String], end: AOFEnd) {
    let reader = AOFReader()
    var lines: [String] = []
    var offset = 0
    while offset < file.count {
        let end = offset + min(pieces, file.count - offset)
        file.withBytes { reader.append($0[offset..<end]) }
        while let item = try reader.next() {
            switch item {
            case .preamble(.key(let key)): lines.append("key \(key.withName { $0.text })")
            case .preamble: break
            case .command(let arguments):
                lines.append((0..<arguments.count).map { arguments[$0].text }.joined(separator: " "))
            case .timestamp(let seconds): lines.append("time \(seconds)")
            case .logOffset(let offset): lines.append("offset \(offset)")
            case .position(let position): lines.append("at \(position.offset) in \(position.history.prefix(3))")
            }
        }
        offset = end
    }
    return (lines, try reader.finish())
}

@Suite struct `The reader of append-only files` {
    private static let commands = ["SELECT 0", "SET a 1", "SET b 2"]
    private static let file = commands.flatMap(command)

    @Test(arguments: [1, 3, 50, .max])
    func `returns commands and timestamps`(pieces: Int) throws {
        let (lines, end) = try read(Array("#TS:1795398837\r\n#other\r\n".utf8) + Self.file, pieces: pieces)

        #expect(lines == ["time 1795398837"] + Self.commands)
        #expect(end == .complete)
    }

    @Test(arguments: [1, 10, .max])
    func `reads a file of Redis`(pieces: Int) throws {
        let (lines, end) = try read(GoldenFile.increment7, pieces: pieces)

        #expect(
            lines == [
                "time 1797509883", "SELECT 0", "SET a 1", "PEXPIREAT a 1797609883562", "SELECT 2", "RPUSH l x y",
                "SELECT 0", "MULTI", "INCR a", "SET b é\0\r\n", "EXEC", "MULTI", "set s1 1", "set s2 2", "EXEC",
                "time 1797509884", "DEL a",
            ]
        )
        #expect(end == .complete)
    }

    /// After truncation to the reported size, the file must be complete: no partial command and no open transaction.
    @Test func `finds a valid prefix of a Redis file that is truncated at any byte`() throws {
        let file = GoldenFile.increment7
        for count in 0..<file.count {
            let start = Array(file.prefix(count))
            guard case .cut(let size) = try read(start).end else { continue }

            #expect(size < count)
            #expect(try read(Array(start.prefix(size))).end == .complete)
        }
    }

    @Test(arguments: 0..<300)
    func `does not crash with changed bytes and huge lengths`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var changed = GoldenFile.increment7
        for _ in 0...Int.random(in: 0..<3, using: &random) {
            let index = Int.random(in: 0..<changed.count, using: &random)
            let numbers = ["9", "99999999", "999999999999999", "9223372036854775807", "-1", "\r\n", "*", "$", "#"]
            let text = numbers.randomElement(using: &random) ?? ""
            changed.replaceSubrange(index...index, with: Array(text.utf8))
        }
        let result = Result { () throws(AOFError) in try read(changed, pieces: 50) }
        if case .success((_, .cut(let size))) = result { #expect(size < changed.count, "replay with seed \(seed)") }
    }

    @Test(arguments: [1, 100, .max])
    func `reads an RDB file at the beginning`(pieces: Int) throws {
        let (lines, end) = try read(GoldenFile.redis8Cluster + Self.file, pieces: pieces)

        #expect(lines == ["key b", "key a"] + Self.commands)
        #expect(end == .complete)
    }

    @Test(arguments: [[], GoldenFile.redis8Cluster])
    func `can be filled by a closure`(preamble: [UInt8]) throws {
        let reader = AOFReader()
        var source = Source(preamble + Self.file)
        var commandCount = 0
        while !source.isEmpty {
            _ = unsafe reader.fill(atMost: 30) { unsafe source.read(to: $0, atMost: $1) }
            while let item = try reader.next() { if case .command = item { commandCount += 1 } }
        }

        #expect(commandCount == 3)
        #expect(try reader.finish() == .complete)
    }

    /// Redis 7.0 cuts the same files to the same sizes.
    @Test(arguments: [
        (5, "", 50), (28, "", 23), (0, "*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nPING\r\n", 77), (0, "*", 77), (0, "#TS:1", 77),
        (0, "*3\r\n$99999999999\r\n", 77),
    ])
    func `reports where to cut an incomplete file`(dropped: Int, added: String, size: Int) throws {
        let file = Self.file.dropLast(dropped) + Array(added.utf8)

        #expect(try read(Array(file)).end == .cut(to: size))
    }

    /// After a power loss, a file system can leave zeros at the end of a file.
    @Test(arguments: ["", "#", "#[\r"], [1, 5000])
    func `cuts off zeros at the end`(begin: String, zeroCount: Int) throws {
        let file = Self.file + Array(begin.utf8) + [UInt8](repeating: 0, count: zeroCount)

        #expect(try read(file, pieces: 1000).end == .cut(to: Self.file.count))
        #expect(throws: AOFError.self) { try read(file + command("SET c 3")) }
    }

    @Test func `keeps an empty file, and a complete transaction`() throws {
        #expect(try read([]).end == .complete)
        #expect(try read(command("multi") + command("SET c 3") + command("EXEC")).end == .complete)
    }

    @Test(arguments: [
        ("garbage", "there is the byte 103 where '*' was expected at byte 77"),
        ("*-3\r\n", "a number is invalid at byte 77"),
        ("*0\r\n", "a number is invalid at byte 77"),
        ("*99999999999999999999999", "a number is invalid at byte 77"),
        ("*1\r\n:1\r\n", "there is the byte 58 where '$' was expected at byte 81"),
        ("*1\r\n$1\r\nabc", "an argument has another length than its head says at byte 81"),
        ("*1\r\n$99999999999999999\r\n", "a number is invalid at byte 81"),
        ("#" + String(repeating: "x", count: 1100) + "\r\n", "a comment is longer than 1023 bytes at byte 77"),
        ("#]1 2 3\r\n", "the block that ends at byte 86 has no beginning"),
    ])
    func `reports errors with their positions`(end: String, expected: String) {
        let error = #expect(throws: AOFError.self) { try read(Self.file + Array(end.utf8)) }
        #expect(error?.description == expected)
    }

    @Test func `reports an error in the RDB file at its beginning`() {
        let error = #expect(throws: AOFError.self) { try read(Array(GoldenFile.redis7.prefix(400))) }
        #expect(error?.description == "the file ends too early at byte 400, in the value of key 'stream'")
    }

    /// A reader that parsed the command from its start for each piece would need quadratic time.
    @Test func `reads a long command in small pieces`() throws {
        let count = 300_000
        let long = Array("*\(count)\r\n".utf8) + [[UInt8]](repeating: Array("$1\r\nx\r\n".utf8), count: count).joined()

        let (lines, end) = try read(long, pieces: 1000)

        #expect(lines.count == 1 && lines[0].utf8.count == 2 * count - 1)
        #expect(end == .complete)
    }
}

@Suite struct `A block of an append-only file` {
    /// A file of three checksummed blocks with two, one and two SET commands, and the end offset of each block.
    private static let (file, ends) = {
        var encoder = AOFEncoder(hasTimestamps: false)
        var (file, ends): ([UInt8], [Int]) = ([], [])
        for (index, commands) in [["SET a 1", "SET b 2"], ["SET c 3"], ["SET d 4", "SET e 5"]].enumerated() {
            for text in commands {
                command(text).withBytes { encoder.append($0, in: 0, at: 0, logOffset: Int64(100 * (index + 1))) }
            }
            file += encoder.take()
            ends.append(file.count)
        }
        return (file, ends)
    }()
    private static let lines = [
        "SELECT 0", "SET a 1", "SET b 2", "offset 100", "SET c 3", "offset 200", "SET d 4", "SET e 5", "offset 300",
    ]

    @Test(arguments: [1, 7, .max])
    func `is returned when its end has arrived`(pieces: Int) throws {
        let (lines, end) = try read(Self.file, pieces: pieces)

        #expect(lines == Self.lines)
        #expect(end == .complete)
    }

    @Test func `is cut off where its end is missing, and none of its commands runs`() throws {
        for count in 0...Self.file.count {
            let (lines, end) = try read(Array(Self.file.prefix(count)), pieces: 10)

            let intact = Self.ends.last { $0 <= count } ?? 0
            #expect(end == (count == intact ? .complete : .cut(to: intact)))
            #expect(lines == Array(Self.lines.prefix([0, 4, 6, 9][Self.ends.count { $0 <= count }])))
        }
    }

    /// Bytes that a crash has left on the disk need not be those that were written.
    @Test func `is cut off if it is the last one and any of its bytes has changed`() throws {
        let start = Self.ends[1]
        for index in start..<Self.file.count {
            for byte in [0, Self.file[index] ^ 1] {
                var changed = Self.file
                changed[index] = byte
                // Without its first line, a block looks like commands of another server, which have no checksum.
                guard index >= start + AOFBlock.begin.count else { continue }
                let (lines, end) = try read(changed)

                #expect(end == .cut(to: start))
                #expect(lines == Array(Self.lines.prefix(6)))
            }
        }
    }

    @Test func `is refused if it has changed and an intact one follows`() {
        for index in (Self.ends[0] + AOFBlock.begin.count)..<Self.ends[1] {
            var changed = Self.file
            changed[index] ^= 1
            let error = #expect(throws: AOFError.self) { try read(changed, pieces: 20) }

            #expect(error == AOFError(.damagedBlock(intactEnd: Self.ends[2]), at: Self.ends[0]))
        }
    }

    @Test func `may be followed by commands without a checksum, whose incomplete end is cut off`() throws {
        let foreign = command("SELECT 0") + command("SET f 6")

        #expect(try read(Self.file + foreign).lines == Self.lines + ["SELECT 0", "SET f 6"])
        #expect(try read(Self.file + foreign.dropLast()).end == .cut(to: Self.file.count + 23))
    }

    @Test func `is found after damaged bytes without line breaks`() {
        let noise = [UInt8](repeating: 0, count: 100_000)
        let error = #expect(throws: AOFError.self) { try read(Self.file + noise + Self.file, pieces: 1000) }

        #expect(error?.reason == .damagedBlock(intactEnd: Self.file.count + noise.count + Self.ends[0]))
    }

    @Test(arguments: 0..<200)
    func `never returns a changed command, whatever happens to the file`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var changed = Self.file
        for _ in 0...Int.random(in: 0..<4, using: &random) {
            let index = Int.random(in: 0..<changed.count, using: &random)
            changed[index] = UInt8.random(in: 0...255, using: &random)
        }
        // Restores the first line of each block, because the checksum does not protect that line.
        for start in [0] + Self.ends.dropLast() {
            changed.replaceSubrange(start..<start + 4, with: AOFBlock.begin)
        }
        let result = Result { () throws(AOFError) in try read(changed, pieces: Int.random(in: 1...300, using: &random))
        }
        if case .success(let (lines, _)) = result {
            #expect(Self.lines.starts(with: lines), "replay with seed \(seed)")
        }
    }
}
