// Tests what MIGRATE sends to a target, and how it handles the answers.

import Testing

@testable import ApusServer

@Suite struct `A transfer's conversation` {
    private static let now: Int64 = 1_000_000

    private func transfer(
        keys: [String],
        expiry: Int64? = nil,
        database: Int64 = 0,
        credentials: [String] = [],
        replaces: Bool = false,
        asks: Bool = false
    ) -> Transfer {
        Transfer(
            to: TransferTarget(host: "target", port: "6379", credentials: credentials.map { Array($0.utf8) }),
            database: database,
            timeoutMilliseconds: 1000,
            replaces: replaces,
            asks: asks,
            keyCopies: keys.map { KeyCopy(key: Array($0.utf8), expiry: expiry, payload: Array("dump".utf8)) }
        )
    }

    private func conversation(_ transfer: Transfer, connectionDatabase: Int64 = 0) -> TransferConversation {
        TransferConversation(transfer, database: connectionDatabase, at: Self.now)
    }

    private func said(_ conversation: inout TransferConversation) -> String {
        String(decoding: conversation.takeOutput().joined(), as: UTF8.self)
    }

    private func restore(_ key: String, lifetime: String = "0", name: String = "RESTORE", more: String...) -> String {
        let words = [name, key, lifetime, "dump"] + more
        return "*\(words.count)\r\n" + words.map { "$\($0.utf8.count)\r\n\($0)\r\n" }.joined()
    }

    @Test func `sends all keys without waiting if no other command must come first`() throws {
        var conversation = conversation(transfer(keys: ["a", "b"]))

        #expect(said(&conversation) == restore("a") + restore("b"))
        try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)
        #expect(!conversation.isDone)
        try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)

        #expect(conversation.isDone)
        #expect(conversation.result == .init(arrived: [0, 1], failure: nil))
    }

    @Test func `sends the options of MIGRATE`() {
        var asking = conversation(transfer(keys: ["a"], replaces: true, asks: true))
        #expect(said(&asking) == restore("a", name: "RESTORE-ASKING", more: "REPLACE"))

        var expiring = conversation(transfer(keys: ["a"], expiry: Self.now + 5))
        #expect(said(&expiring) == restore("a", lifetime: "5"))

        // A key that expires right now gets a TTL of 1 ms, because RESTORE reads 0 as no expiry.
        var expiringNow = conversation(transfer(keys: ["a"], expiry: Self.now))
        #expect(said(&expiringNow) == restore("a", lifetime: "1"))
    }

    @Test func `leaves out expired keys, and may then be finished at once`() {
        var conversation = conversation(transfer(keys: ["a"], expiry: Self.now - 1))

        #expect(said(&conversation) == "")
        #expect(conversation.isDone)
        #expect(conversation.result == .init(arrived: [], failure: nil))
    }

    @Test func `sends no key before the target has accepted AUTH and SELECT`() throws {
        var conversation = conversation(transfer(keys: ["a"], database: 3, credentials: ["user", "secret"]))

        #expect(
            said(&conversation)
                == "*3\r\n$4\r\nAUTH\r\n$4\r\nuser\r\n$6\r\nsecret\r\n" + "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n"
        )
        try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)
        #expect(said(&conversation) == "")
        try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)
        #expect(said(&conversation) == restore("a"))
        #expect(conversation.database == 3)
    }

    @Test(arguments: [
        ("-WRONGPASS no\r\n+OK\r\n", "WRONGPASS no", true),
        ("-ERR first\r\n-ERR second\r\n", "ERR first", false),
        ("+OK\r\n-ERR DB index is out of range\r\n", "ERR DB index is out of range", false),
    ])
    func `ends when the target refuses AUTH or SELECT`(answers: String, text: String, keepsConnection: Bool) throws {
        var conversation = conversation(transfer(keys: ["a"], database: 3, credentials: ["secret"]))
        _ = conversation.takeOutput()

        try conversation.receive(Array(answers.utf8), at: Self.now)

        #expect(conversation.isDone)
        #expect(said(&conversation) == "")
        #expect(conversation.result == .init(arrived: [], failure: .refused(Array(text.utf8))))
        #expect((conversation.database != nil) == keepsConnection)
    }

    @Test func `continues after a refused key, and reports the first error`() throws {
        var conversation = conversation(transfer(keys: ["a", "b", "c"]))

        try conversation.receive(Array("-BUSYKEY x\r\n+OK\r\n-ERR y\r\n".utf8), at: Self.now)

        #expect(conversation.isDone)
        #expect(conversation.result == .init(arrived: [1], failure: .refused(Array("BUSYKEY x".utf8))))
        #expect(conversation.database == 0)
    }

    @Test(arguments: ["$2\r\nOK\r\n", ":1\r\n", "\r\n", "HTTP/1.1 400 Bad Request\r\n"])
    func `accepts only a status or an error as an answer`(answer: String) {
        var conversation = conversation(transfer(keys: ["a"]))

        #expect(throws: TransferConversation.UnknownAnswer.self) {
            try conversation.receive(Array(answer.utf8), at: Self.now)
        }
        #expect(conversation.result.arrived.isEmpty)
    }

    @Test func `does not accept more answers than it has sent commands`() throws {
        var conversation = conversation(transfer(keys: ["a"]))
        try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)

        #expect(throws: TransferConversation.UnknownAnswer.self) {
            try conversation.receive(Array("+OK\r\n".utf8), at: Self.now)
        }
    }

    @Test func `does not copy large payloads`() {
        let payload = [UInt8](repeating: 7, count: 1 << 20)
        let transfer = Transfer(
            to: TransferTarget(host: "target", port: "6379", credentials: []),
            database: 0,
            timeoutMilliseconds: 1000,
            replaces: false,
            asks: false,
            keyCopies: [KeyCopy(key: [1], expiry: nil, payload: payload)]
        )
        var conversation = TransferConversation(transfer, database: 0, at: Self.now)

        let blocks = conversation.takeOutput()

        #expect(blocks.contains(payload))
        #expect(blocks.reduce(0) { $0 + $1.count } < payload.count + 100)
    }
}

extension TransferConversation {
    fileprivate mutating func receive(_ lines: [UInt8], at now: Int64) throws(UnknownAnswer) {
        for line in lines.split(separator: UInt8(ascii: "\n")) { try receive(line: line.dropLast(), at: now) }
    }
}
