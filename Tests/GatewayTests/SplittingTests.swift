// Tests how requests are split by their keys, and how replies are joined.

import ApusCommands
import ApusProtocol
import Testing

@testable import ApusGateway

@Suite struct `A request with some of its keys` {
    private let table = CommandTable(families: [StringCommands.all, ListCommands.all, StreamCommands.all])

    @Test(arguments: [
        ("MGET a b c", "MGET a c"),
        ("MSET a 1 b 2 c 3", "MSET a 1 c 3"),
        ("MSET a 1 b 2 c", "MSET a 1 c"),
        ("MSETEX 3 a 1 b 2 c 3 EX 5", "MSETEX 2 a 1 c 3 EX 5"),
        ("BLPOP a b c 0", "BLPOP a c 0"),
        ("BLMPOP 0 3 a b c LEFT COUNT 2", "BLMPOP 0 2 a c LEFT COUNT 2"),
        ("XREAD COUNT 1 STREAMS a b c 1 2 3", "XREAD COUNT 1 STREAMS a c 1 3"),
        ("XREADGROUP GROUP STREAMS me STREAMS a b c 1 2 3", "XREADGROUP GROUP STREAMS me STREAMS a c 1 3"),
    ])
    func `keeps their values and all options`(whole: String, part: String) throws {
        let (owned, output) = (OwnedArguments(whole.split(separator: " ").map { Array($0.utf8) }), ReplyBuffer())
        let command = try #require(table.command(for: owned.arguments))

        KeyLayout(command, owned.arguments)?.write(owned.arguments, keys: [0, 2], to: output)

        #expect(output.unsent.elements.map(\.string.text).joined(separator: " ") == part)
        extendLifetime(owned)
    }
}

@Suite struct `The replies of several shards` {
    @Test(arguments: [
        (ReplyMerge.sum, [":1", ":0", ":2"], ":3"),
        (.sum, [":1", "-OOM"], "-OOM"),
        (.minimum, ["*2 :1 :0", "*2 :0 :2"], "*2 :0 :0"),
        (.concatenation, ["*1 $1 a", "*0", "*2 $1 b $1 c"], "*3 $1 a $1 b $1 c"),
        (.random, ["$-1", "$1 a", "$-1"], "$1 a"),
        (.random, ["_", "_"], "_"),
        (.own, ["+OK", "-LOADING"], "+OK"),
        (.anySuccess, ["-NOTBUSY", "+OK"], "+OK"),
        (.anySuccess, ["-NOTBUSY", "-UNKILLABLE"], "-UNKILLABLE"),
    ])
    func `become one`(merge: ReplyMerge, replies: [String], expected: String) {
        let output = ReplyBuffer()
        ("*\(replies.count) " + replies.joined(separator: " ")).resp.withBytes { merge.write($0.elements, to: output) }
        #expect(output.shown == expected)
    }

    @Test func `give the sums of INFO, and the mean time to live of all keys`() {
        let lines: [Substring] = [
            "# Keyspace", "db9:keys=1,expires=0,avg_ttl=0", "db0:keys=5,expires=1,avg_ttl=100", "",
            "db0:keys=7,expires=3,avg_ttl=500",
        ]
        #expect(KeyspaceSums(lines).lines == ["db0:keys=12,expires=4,avg_ttl=400", "db9:keys=1,expires=0,avg_ttl=0"])
    }

    @Test func `may have the greatest numbers in INFO`() {
        let line: Substring = "db0:keys=9223372036854775807"
        #expect(KeyspaceSums([line, line]).lines == [String(line)])
    }
}

@Suite struct `The pace of a pipeline` {
    @Test func `slows down for large replies, and recovers`() {
        var pace = BatchLimit()
        pace.noteReplies(count: 32, byteCount: 32 << 20)
        #expect(!pace.allowsMore(after: 1, byteCount: 0))

        for count in [1, 2, 4, 8, 16, 32] { pace.noteReplies(count: count, byteCount: 10 * count) }
        #expect(pace.allowsMore(after: 63, byteCount: 0) && !pace.allowsMore(after: 64, byteCount: 0))
    }
}
