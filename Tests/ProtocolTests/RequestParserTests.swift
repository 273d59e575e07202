// Tests the parser of requests: RESP arrays, inline commands, invalid input, and input that arrives in pieces.

import Testing

@testable import ApusProtocol

/// The input of a connection. Bytes arrive in pieces, and complete requests are removed.
private final class Connection {
    private(set) var requests: [[String]] = []
    private(set) var error: ProtocolError?
    private(set) var kept: [UInt8] = []
    var partial = PartialRequest()
    private let limits: RequestLimits
    private let batch = RequestBatch()

    init(_ limits: RequestLimits = RequestLimits()) { self.limits = limits }

    convenience init(_ limits: RequestLimits = RequestLimits(), receiving pieces: [UInt8]...) {
        self.init(limits)
        for piece in pieces { receive(piece) }
    }

    func receive(_ piece: [UInt8]) {
        kept += piece
        while error == nil, !kept.isEmpty {
            let (end, stop) = kept.withBytes { input in
                let filled = batch.fill(from: input, at: 0, limits: limits, partial: &partial)
                for index in 0..<batch.count { requests.append(batch[index].arrays.map(text)) }
                #expect(batch.count == 0 || batch.endOffset(of: batch.count - 1) <= filled.end)
                return filled
            }
            kept.removeFirst(end)
            switch stop {
            case .more: #expect(end > 0, "an empty batch would be parsed endlessly")
            case .incomplete: return
            case .failed(let error): self.error = error
            }
        }
    }

    /// Overwrites the bytes that were already parsed, so that parsing them again would fail. The first byte is kept,
    /// because it distinguishes arrays from inline commands.
    func spoilUnderstood() {
        guard partial.position > 1 else { return }
        kept.replaceSubrange(1..<partial.position, with: bytes(String(repeating: "!", count: partial.position - 1)))
    }

    private func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}

private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

private func request(_ words: [String]) -> [UInt8] {
    bytes("*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined())
}

@Suite struct `Requests as arrays` {
    static let long = String(repeating: "v", count: 1000)
    static let pipeline = [
        ["GET", "key:000000000042"], ["SET", "k", ""], ["MSET", "a", long, "{b}\r\n$1", "12"], ["PING"],
    ]

    @Test func `are the same wherever the bytes are divided`() {
        let whole = Self.pipeline.flatMap(request)

        for position in 0...whole.count {
            let connection = Connection(receiving: Array(whole[..<position]), Array(whole[position...]))

            #expect(connection.requests == Self.pipeline, "split at \(position)")
            #expect(connection.kept.isEmpty)
        }
    }

    @Test func `are the same if the bytes arrive one by one`() {
        let connection = Connection()

        for byte in Self.pipeline.flatMap(request) { connection.receive([byte]) }

        #expect(connection.requests == Self.pipeline)
    }

    @Test(arguments: [0, 1, 9, 10, 99, 100, 999, 1000, 70_000])
    func `can contain arguments of any length`(count: Int) {
        let words = ["SET", "k", String(repeating: "x", count: count)]

        #expect(Connection(receiving: request(words)).requests == [words])
    }

    @Test func `can contain many arguments`() {
        let words = (0..<1500).map { "word\($0)" }

        #expect(Connection(receiving: request(words)).requests == [words])
    }

    /// Unusual inputs, and the requests that Redis 7.0 reads from them.
    @Test(arguments: [
        ("*0\r\n", []), ("*-5\r\n", []), ("*0\r\n*1\r\n$4\r\nPING\r\n", [["PING"]]),  // An empty array is ignored.
        ("*1\r\n$4\r\nPINGxx", [["PING"]]),  // The two bytes after an argument are not checked,
        ("*1\rX$4\rYPING\r\n", [["PING"]]),  // nor is the byte after a carriage return.
    ])
    func `are read as in Redis`(text: String, expected: [[String]]) {
        let connection = Connection(receiving: bytes(text))

        #expect(connection.requests == expected)
        #expect(connection.error == nil && connection.kept.isEmpty)
    }

    @Test func `are all parsed even if they exceed one batch`() {
        let requests = (0..<100).map { ["GET", "key:\($0)"] }

        #expect(Connection(receiving: requests.flatMap(request)).requests == requests)
    }

    @Test func `that arrive in many pieces are not parsed from the start again`() {
        let words = (0..<100_000).map { "argument \($0)" }
        let whole = request(words)
        let connection = Connection()

        for start in stride(from: 0, to: whole.count, by: 20_000) {
            connection.receive(Array(whole[start..<min(start + 20_000, whole.count)]))
            if connection.requests.isEmpty { connection.spoilUnderstood() }
        }

        #expect(connection.error == nil)
        #expect(connection.requests.first?.count == words.count)
        #expect(connection.requests.first?.last == words.last)
    }

    @Test func `with a large argument ask for all its bytes in one read`() {
        let connection = Connection(receiving: bytes("*2\r\n$3\r\nGET\r\n$200000\r\nbegin"))

        let have = connection.kept.count
        #expect(connection.partial.readSize(having: have, usual: 65536) == 200_002 - "begin".utf8.count)
    }
}

@Suite struct `Errors in requests` {
    static let line = String(repeating: "1", count: 70_000)

    /// Error texts of Redis 7.0.
    @Test(arguments: [
        (line, "too big inline request"),
        ("*" + line, "too big mbulk count string"),
        ("*1\r\n$" + line, "too big bulk count string"),
        ("*1\r\n" + line, "too big bulk count string"),
        ("set \"a\r\n", "unbalanced quotes in request"),
        ("set 'a'b\r\n", "unbalanced quotes in request"),
        ("*abc\r\n", "invalid multibulk length"),
        ("*\r\n", "invalid multibulk length"),
        ("*01\r\n", "invalid multibulk length"),
        ("*+1\r\n$4\r\nPING\r\n", "invalid multibulk length"),
        ("*2147483648\r\n", "invalid multibulk length"),
        ("*1\r\n$-1\r\n", "invalid bulk length"),
        ("*1\r\n$\r\n", "invalid bulk length"),
        ("*1\r\n$01\r\nxx", "invalid bulk length"),
        ("*1\r\n$1x\r\nx\r\n", "invalid bulk length"),
        ("*1\r\n$536870913\r\n", "invalid bulk length"),
        ("*1\r\n:1\r\n", "expected '$', got ':'"),
    ])
    func `have the texts of Redis, however the bytes arrive`(text: String, expected: String) {
        let whole = bytes(text)

        for position in [0, 1, 4, 5, 6, whole.count - 1] where position < whole.count {
            let connection = Connection(receiving: Array(whole[..<position]), Array(whole[position...]))

            #expect(connection.error?.text == "ERR Protocol error: " + expected, "split at \(position)")
            #expect(connection.requests == [])
        }
    }

    @Test func `do not affect the requests before them`() {
        let connection = Connection(receiving: request(["PING"]) + bytes("*x\r\n"))

        #expect(connection.requests == [["PING"]])
        #expect(connection.error == .invalidMultibulkLength)
    }

    /// Results of Redis 7.0 with requirepass.
    @Test(
        arguments: [
            ("*10\r\n", nil), ("*11\r\n", .unauthenticatedMultibulkLength),
            ("*1\r\n$16384\r\n", nil), ("*1\r\n$16385\r\n", .unauthenticatedBulkLength),
        ] as [(String, ProtocolError?)]
    )
    func `occur at smaller sizes before authentication`(text: String, expected: ProtocolError?) {
        #expect(Connection(RequestLimits(isAuthenticated: false), receiving: bytes(text)).error == expected)
        #expect(Connection(receiving: bytes(text)).error == nil)
    }

    @Test func `include arguments that exceed proto-max-bulk-len`() {
        let limits = RequestLimits(bulkByteCount: 10)

        #expect(Connection(limits, receiving: request(["0123456789"])).requests == [["0123456789"]])
        #expect(Connection(limits, receiving: request(["0123456789x"])).error == .invalidBulkLength)
    }
}

@Suite struct `Inline requests` {
    /// Results of Redis 7.0.
    @Test(arguments: [
        ("PING\r\n", ["PING"]), ("PING\n", ["PING"]), ("  \t set  a\tb \r\n", ["set", "a", "b"]),
        ("ECHO 'a\\'b'\r\n", ["ECHO", "a'b"]), ("ECHO \"\\x41\\n\\q\"\r\n", ["ECHO", "A\nq"]),
        ("SET k \"\"\r\n", ["SET", "k", ""]), ("ECHO '\\n'\r\n", ["ECHO", "\\n"]),
    ])
    func `are split into words as redis-cli writes them`(line: String, expected: [String]) {
        let connection = Connection()

        for byte in bytes(line) { connection.receive([byte]) }

        #expect(connection.requests == [expected])
    }

    @Test func `without words are ignored`() {
        #expect(Connection(receiving: bytes("\r\n \r\nPING\r\n")).requests == [["PING"]])
    }

    @Test func `can alternate with arrays`() {
        let connection = Connection(receiving: bytes("PING\r\n") + request(["GET", "a"]) + bytes("ECHO b\n"))

        #expect(connection.requests == [["PING"], ["GET", "a"], ["ECHO", "b"]])
    }
}

@Suite struct `Random bytes` {
    private static let pieces = [
        "*", "$", "\r\n", "\n", "\r", "0", "1", "2", "3", "10", "-1", "999", "GET", "'", "\"", "\\x", " ", ":", "\0",
        "*1\r\n", "*2\r\n", "*3\r\n", "$0\r\n\r\n", "$1\r\na\r\n", "$3\r\nGET\r\n", "$12\r\nabcdefghijkl\r\n",
    ]

    private static func randomInput(_ random: inout SeededRandom) -> [UInt8] {
        var input: [UInt8] = []
        for _ in 0..<Int.random(in: 1...40, using: &random) {
            input += bytes(pieces.randomElement(using: &random) ?? "")
        }
        for _ in 0..<Int.random(in: 0...2, using: &random) {
            input[Int.random(in: 0..<input.count, using: &random)] = UInt8.random(in: .min ... .max, using: &random)
        }
        return input
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `have the same result wherever they are divided`(seed: UInt64) {
        var random = SeededRandom(state: seed)
        for _ in 0..<500 {
            let input = Self.randomInput(&random)
            let position = Int.random(in: 0...input.count, using: &random)

            let whole = Connection(receiving: input)
            let split = Connection(receiving: Array(input[..<position]), Array(input[position...]))

            #expect(whole.requests == split.requests, "seed \(seed), split at \(position): \(input)")
            #expect(whole.error == split.error, "seed \(seed), split at \(position): \(input)")
            #expect(whole.kept == split.kept, "seed \(seed), split at \(position): \(input)")
        }
    }
}

/// A random generator with a seed, so that a failure can be repeated.
struct SeededRandom: RandomNumberGenerator {
    var state: UInt64

    mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return mixed ^ mixed >> 31
    }
}
