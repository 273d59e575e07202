// Tests the reports of the tools that check RDB files and append-only files.

import ApusProtocol
import Testing

@testable import ApusPersistence

/// The expected lines are those of redis-check-rdb 7.0.15 for the same files.
@Suite struct `The check of an RDB file` {
    private func check(_ file: [UInt8]) -> RDBCheck {
        file.withBytes { RDBCheck($0, name: "dump.rdb", now: 1_800_000_000_000) }
    }

    @Test func `reports the contents of a healthy file`() {
        let check = check(GoldenFile.redis7)

        #expect(check.isIntact && check.end == 890)
        #expect(
            check.lines == [
                "[offset 0] Checking RDB file dump.rdb", "[offset 27] AUX FIELD redis-ver = '7.0.15'",
                "[offset 41] AUX FIELD redis-bits = '64'", "[offset 53] AUX FIELD ctime = '1797508638'",
                "[offset 68] AUX FIELD used-mem = '1204824'", "[offset 80] AUX FIELD aof-base = '0'",
                "[offset 157] Selecting DB ID 0", "[offset 867] Selecting DB ID 3", "[offset 890] Checksum OK",
                "[offset 890] \\o/ RDB looks OK! \\o/", "[info] 17 keys read", "[info] 1 expires",
                "[info] 0 already expired",
            ]
        )
    }

    @Test(arguments: [
        (0, 0, "start", ["Reading type 0 (string)"]), (5, 0, "start", ["Reading type 0 (string)"]),
        (20, 20, "read-aux", ["Reading type 0 (string)"]), (881, 881, "read-type", []), (882, 882, "check-sum", []),
    ])
    func `reports where a file ends too early`(byteCount: Int, offset: Int, activity: String, context: [String]) {
        let check = check(Array(GoldenFile.redis7.prefix(byteCount)))

        #expect(!check.isIntact)
        #expect(check.lines.contains("[offset \(offset)] Unexpected EOF reading RDB file"))
        let additional = (["While doing: \(activity)"] + context).map { "[additional info] \($0)" }
        #expect(check.lines.filter { $0.hasPrefix("[additional") } == additional)
    }

    @Test(arguments: [
        ("REDIS0099", "", "[offset 9] Can't handle RDB format version 99"),
        ("GIF890010", "", "[offset 9] Wrong signature trying to load DB from file"),
        ("REDIS0010", "fe00 63 016b", "[offset 12] Invalid object type: 99"),
        ("REDIS0010", "f3 00", "[offset 10] Invalid object type: 243"),
        ("REDIS0010", "fe00 04 0168 02 0161", "[additional info] Reading type 4 (hash-hashtable)"),
        ("REDIS0010", "fe00 04 0168 02 0161", "[additional info] Reading key 'h'"),
        ("REDIS0010", "fe00 02 05", "[additional info] While doing: read-key"),
        ("REDIS0010", "fe00 fc 02", "[additional info] While doing: read-expire"),
        ("REDIS0010", "fe00 fb 01", "[additional info] While doing: read-len"),
        ("REDIS0010", "f5 05 61", "[additional info] While doing: read-functions"),
        ("REDIS0010", "f7 05 01", "[additional info] While doing: read-module-aux"),
        ("REDIS0010", "fe00 fc e803000000000000 00 016b 0176 ff 0000000000000000", "[info] 1 already expired"),
        (
            "REDIS0010", "ff 0000000000000000",
            "[offset 18] RDB file was saved with checksum disabled: no check performed."
        ),
        ("REDIS0010", "ff 0100000000000000", "[offset 18] RDB CRC error"),
        ("REDIS0003", "fe00 00 016b 0176 ff", "[offset 17] \\o/ RDB looks OK! \\o/"),
    ])
    func `reports what it finds`(magic: String, content: String, expected: String) {
        let check = check(Array(magic.utf8) + bytes(hex: content))

        #expect(check.lines.contains(expected), "\(check.lines)")
    }
}

/// The wording of the reports follows redis-check-aof 7.0.15.
@Suite struct `The check of an append-only file` {
    private static let file = ["SELECT 0", "SET a 1", "SET b 2"].flatMap(command)
    private static let timed =
        Array("#TS:1000\r\n".utf8) + command("SELECT 0") + command("SET a 1") + Array("#TS:2000\r\n".utf8)
        + command("SET b 2")

    private func check(_ file: [UInt8], _ goal: AOFCheck.Goal = .report) -> (lines: [String], cut: AOFCheck.Cut?) {
        var check = AOFCheck(goal, isSingle: true, now: 0)
        let cut = file.withBytes { check.check($0, name: "a.aof", as: .single, isLast: true) }
        check.finish()
        #expect(check.hasFailed == (cut == nil && !["valid", "empty"].contains { check.lines.last!.hasSuffix($0) }))
        return (Array(check.lines.dropFirst()), cut)
    }

    @Test(arguments: [
        (
            "", 77,
            ["AOF analyzed: filename=a.aof, size=77, ok_up_to=77, ok_up_to_line=20, diff=0", "AOF a.aof is valid"]
        ),
        ("", 0, ["AOF a.aof is empty"]),
        (
            "", 72,
            [
                "0x              46: Expected \\r\\n, got: 0000",
                "AOF analyzed: filename=a.aof, size=72, ok_up_to=50, ok_up_to_line=18, diff=22",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
        (
            "", 75,
            [
                "0x              4a: Expected to read 3 bytes, got 1 bytes",
                "AOF analyzed: filename=a.aof, size=75, ok_up_to=50, ok_up_to_line=19, diff=25",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
        (
            "garbage", 50,
            [
                "AOF a.aof format error",
                "AOF analyzed: filename=a.aof, size=57, ok_up_to=50, ok_up_to_line=13, diff=7",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
        (
            "*1\r\n$4\r\nEXEC\r\n", 23,
            [
                "0x              1f: Unexpected EXEC in AOF a.aof",
                "AOF analyzed: filename=a.aof, size=37, ok_up_to=23, ok_up_to_line=9, diff=14",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
        (
            "*1\r\n$5\r\nMULTI\r\n", 50,
            [
                "0x              3a: Reached EOF before reading EXEC for MULTI",
                "AOF analyzed: filename=a.aof, size=65, ok_up_to=50, ok_up_to_line=16, diff=15",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
        (
            "*2\r\n$6\r\nSELECT\r\n:1\r\n", 0,
            [
                "0x              10: Expected prefix '$', got: ':'",
                "AOF analyzed: filename=a.aof, size=20, ok_up_to=0, ok_up_to_line=4, diff=20",
                "AOF a.aof is not valid. Use the --fix option to try fixing it.",
            ]
        ),
    ])
    func `reports whether a file is valid`(added: String, kept: Int, expected: [String]) {
        #expect(check(Self.file.prefix(kept) + Array(added.utf8)).lines == expected)
    }

    @Test func `can repair the end of a file`() {
        let cut = check(Array(Self.file.prefix(72)), .fix).cut

        #expect(cut?.byteCount == 50)
        #expect(cut?.success == "Successfully truncated AOF a.aof")
        #expect(
            cut?.question == """
                This will shrink the AOF a.aof from 72 bytes, with 22 bytes, to 50 bytes
                Continue? [y/N]: 
                """
        )
    }

    @Test func `can cut a file at a timestamp`() {
        let cut = check(Self.timed, .truncate(to: 1500)).cut

        #expect(
            cut == .init(byteCount: 60, question: nil, success: "Successfully truncated AOF a.aof to timestamp 1500")
        )
        #expect(
            check(Self.timed, .truncate(to: 500)).lines == [
                "AOF a.aof has nothing before timestamp 500, aborting..."
            ]
        )
        #expect(
            check(Self.timed, .truncate(to: 5000)).lines == [
                "Truncate nothing in AOF a.aof to timestamp 5000", "AOF a.aof is valid",
            ]
        )
        #expect(check(Array("#TS:abc\r\n".utf8), .truncate(to: 1)).lines == ["Invalid timestamp annotation"])
    }

    /// This differs from redis-check-aof, which would keep the first half of the transaction.
    @Test func `does not cut a transaction in two`() {
        let transaction = command("MULTI") + Array("#TS:12\r\n".utf8) + command("EXEC")

        #expect(check(command("SET a 1") + transaction, .truncate(to: 10)).cut?.byteCount == 27)
    }

    @Test func `checks all parts, of which only the last one can be repaired`() {
        func report(_ files: [[UInt8]], _ goal: AOFCheck.Goal) -> [String] {
            var check = AOFCheck(goal, isSingle: false, now: 0)
            for (index, file) in files.enumerated() where !check.hasFailed {
                let isLast = index == files.count - 1
                let cut = file.withBytes {
                    check.check($0, name: "\(index)", as: index == 0 ? .base : .increment, isLast: isLast)
                }
                #expect(cut == nil)
            }
            check.finish()
            return check.lines.filter { !$0.hasPrefix("[") }
        }

        #expect(
            report([GoldenFile.redis7, [], Self.file], .report) == [
                "Start checking Multi Part AOF", "Start to check BASE AOF (RDB format).",
                "RDB preamble is OK, proceeding with AOF tail...",
                "AOF analyzed: filename=0, size=890, ok_up_to=890, ok_up_to_line=1, diff=0", "BASE AOF 0 is valid",
                "Start to check INCR files.", "INCR AOF 1 is empty",
                "AOF analyzed: filename=2, size=77, ok_up_to=77, ok_up_to_line=20, diff=0", "INCR AOF 2 is valid",
                "All AOF files and manifest are valid",
            ]
        )
        #expect(
            report([Array(Self.file.dropLast(5)), Self.file], .fix).last
                == "Failed to truncate AOF 0 because it is not the last file"
        )
        #expect(
            report([Array(GoldenFile.redis7.dropLast(5)), Self.file], .fix).last
                == "RDB preamble of AOF file is not sane, aborting."
        )
    }

    @Test func `verifies the checksums of blocks`() {
        var encoder = AOFEncoder(hasTimestamps: false)
        var (file, ends): ([UInt8], [Int]) = ([], [])
        for text in ["SET a 1", "SET b 2", "SET c 3"] {
            command(text).withBytes { encoder.append($0, in: 0, at: 0, logOffset: 1) }
            file += encoder.take()
            ends.append(file.count)
        }
        #expect(check(file).lines.last == "AOF a.aof is valid")

        file[ends[1] - 40] ^= 1  // Damages the second block.
        #expect(check(file, .fix).cut?.byteCount == ends[0])
    }

    @Test(arguments: 0..<300)
    func `does not crash on random damage`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var file = (seed % 3 == 0 ? GoldenFile.redis8Cluster : []) + Self.timed + command("MULTI") + command("EXEC")
        for _ in 0...Int.random(in: 0..<4, using: &random) {
            let index = Int.random(in: 0..<file.count, using: &random)
            switch Int.random(in: 0..<3, using: &random) {
            case 0: file[index] = UInt8.random(in: 0...255, using: &random)
            case 1: file.replaceSubrange(index...index, with: Array("99999999999999999999".utf8))
            default: file.removeSubrange(index..<min(file.count - 1, index + 5))
            }
        }
        let goal: AOFCheck.Goal = seed % 2 == 0 ? .fix : .truncate(to: 1500)
        var check = AOFCheck(goal, isSingle: true, now: 0)
        let cut = file.withBytes { check.check($0, name: "a", as: .single, isLast: true) }
        #expect((cut?.byteCount ?? 0) <= file.count, "replay with seed \(seed)")
    }
}
