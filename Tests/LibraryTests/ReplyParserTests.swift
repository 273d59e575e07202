// Tests the reader of replies with whole, split and damaged input.

import ApusCluster
import ApusLink
import ApusProtocol
import Testing

@testable import Apus

@Suite struct `Reading replies` {
    private static let samples: [(String, ApusReply)] = [
        ("+OK\r\n", "OK"), ("-ERR no\r\n", .error("ERR no")), (":-7\r\n", -7), ("$0\r\n\r\n", ""), ("$-1\r\n", .null),
        ("$4\r\na\r\nb\r\n", "a\r\nb"), ("_\r\n", .null), ("#t\r\n", .boolean(true)),
        (",-inf\r\n", .double(-.infinity)),
        ("=6\r\ntxt:hi\r\n", "hi"), ("*0\r\n", []), ("*2\r\n*1\r\n:1\r\n~0\r\n", [[1], []]),
        ("%1\r\n+a\r\n*-1\r\n", ["a": .null]), (">1\r\n+push\r\n:1\r\n", 1), ("*1\r\n|1\r\n+a\r\n+b\r\n:2\r\n", [2]),
        ("(18446744073709551616\r\n", "18446744073709551616"),
    ]
    private static let stream = Array(samples.map(\.0).joined().utf8)

    private func read(_ bytes: [UInt8], inPiecesOf size: Int) throws -> [ApusReply] {
        let input = InputBuffer()
        var (reader, replies) = (ReplyParser(), [ApusReply]())
        for start in stride(from: 0, to: bytes.count, by: size) {
            Array(bytes[start...].prefix(size)).withBytes(input.append)
            while let reply = try reader.next(from: input) { replies.append(ApusReply(reply)) }
        }
        return replies
    }

    @Test(arguments: [1, 2, 3, 7, 1000])
    func `does not depend on the size of the pieces`(size: Int) throws {
        #expect(try read(Self.stream, inPiecesOf: size) == Self.samples.map(\.1))
    }

    @Test(arguments: [
        "?\r\n", "\n", "$-2\r\n", "$1\r\nab\r\n", "%9223372036854775807\r\n", "$9223372036854775807\r\n", ",x\r\n",
        String(repeating: "*1\r\n", count: 129),
    ])
    func `refuses malformed bytes`(text: String) {
        #expect(throws: ReplyParser.Malformed.self) { try read(Array(text.utf8), inPiecesOf: 100) }
    }

    @Test func `gives one result for damaged bytes, however they are split`() {
        var random = SeededGenerator(seed: 30)
        for _ in 0..<300 {
            var bytes = Self.stream
            for _ in 0..<2 {
                bytes[.random(in: bytes.indices, using: &random)] = bytes.randomElement(using: &random) ?? 0
            }

            #expect((try? read(bytes, inPiecesOf: 5)) == (try? read(bytes, inPiecesOf: 1000)), "\(bytes)")
        }
    }
}
