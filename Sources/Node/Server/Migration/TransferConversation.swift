// The protocol with a MIGRATE target as a value type without a socket or a clock: it receives lines and returns bytes.
//
// No key is sent before the target has accepted AUTH and SELECT. Redis sends everything at once: if the target then
// refuses AUTH, keys may still arrive, and exist on both servers.

internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem

struct TransferConversation {
    /// The target has sent a line that was not asked for, or is neither a status nor an error.
    struct UnknownAnswer: Error {}

    private let transfer: Transfer
    private(set) var result = Transfer.Result()
    /// Whether the target has sent a line.
    private(set) var isAnswered = false
    private(set) var isDone = false
    /// The connection's selected database; nil if it is unknown and the connection cannot be reused.
    private(set) var database: Int64?
    /// Blocks of bytes to send. They are kept apart so that a large payload is not copied.
    private(set) var output: [[UInt8]] = []
    private var expected: [Question] = []

    private enum Question: Equatable {
        case introduction
        /// Its answer does not matter, because that of SELECT or BLESS follows.
        case capability
        case selection
        case keyCopy(Int)
        case blessing
        case time
    }

    private static let blockByteCount = 64 * 1024

    /// - Parameter now: Unix milliseconds.
    init(_ transfer: Transfer, database: Int64, at now: Int64) {
        self.transfer = transfer
        self.database = database
        if !transfer.target.credentials.isEmpty {
            appendCommand([Array("AUTH".utf8)] + transfer.target.credentials)
            expected.append(.introduction)
        }
        if transfer.database != database {
            if transfer.usesGatewayDatabases {
                appendCommand(["CLIENT", "CAPA", "databases"].map { Array($0.utf8) })
                expected.append(.capability)
            }
            appendCommand([Array("SELECT".utf8), Array("\(transfer.database)".utf8)])
            expected.append(.selection)
        }
        if expected.isEmpty { sendKeys(at: now) }
    }

    /// Removes and returns all blocks that wait to be sent.
    mutating func takeOutput() -> [[UInt8]] {
        defer { output = [] }
        return output
    }

    /// Handles a line from the target.
    ///
    /// - Parameter now: Unix milliseconds.
    mutating func receive(line: [UInt8], at now: Int64) throws(UnknownAnswer) {
        isAnswered = true
        guard !expected.isEmpty, let kind = line.first,
            kind == UInt8(ascii: "+") || kind == UInt8(ascii: "-")
                || kind == UInt8(ascii: ":") && expected[0] == .blessing
        else {
            throw UnknownAnswer()
        }
        let question = expected.removeFirst()
        let isRefusal = kind == UInt8(ascii: "-")
        let hasExpired = question == .blessing && line.dropFirst().elementsEqual(Blessing.missingKeyError.utf8)
        if isRefusal, !hasExpired, question != .capability, question != .time, result.failure == nil {
            let remark = question == .blessing ? " (the key has arrived without the flag of BLESS)" : ""
            result.failure = .refused(Array(line.dropFirst()) + remark.utf8)
        }
        switch question {
        case .capability: break
        case .blessing: isDone = expected.isEmpty
        case .time:
            if let time = Int64(Array(line.dropFirst()).text) { transfer.clock?.observe(time) }
            isDone = expected.isEmpty
        case .introduction, .selection:
            if question == .selection { database = isRefusal ? nil : transfer.database }
            guard expected.isEmpty else { return }
            if result.failure == nil { sendKeys(at: now) } else { isDone = true }
        case .keyCopy(let index):
            if !isRefusal { result.arrived.append(index) }
            isDone = expected.isEmpty
        }
    }

    private mutating func sendKeys(at now: Int64) {
        exchangeTimes()
        for (index, keyCopy) in transfer.keyCopies.enumerated() {
            var lifetime: Int64 = 0
            if let expiry = keyCopy.expiry {
                // A key that has expired in the meantime is not sent. The TTL is at least 1, because 0 means no expiry.
                guard expiry >= now || transfer.keepsExpired else { continue }
                lifetime = max(1, transfer.sendsExactExpiries ? expiry : expiry - now)
            }
            let name = transfer.asks ? "RESTORE-ASKING" : "RESTORE"
            var words = [Array(name.utf8), keyCopy.key, Array("\(lifetime)".utf8), keyCopy.payload]
            if transfer.replaces { words.append(Array("REPLACE".utf8)) }
            if transfer.sendsExactExpiries { words.append(Array("ABSTTL".utf8)) }
            appendCommand(words)
            expected.append(.keyCopy(index))
            if keyCopy.isBlessed { bless(keyCopy.key) }
        }
        exchangeTimes()
        isDone = expected.isEmpty
    }

    private mutating func bless(_ key: [UInt8]) {
        if transfer.asks {
            appendCommand([Array("ASKING".utf8)])
            expected.append(.capability)
        }
        appendCommand(Blessing.command(for: key))
        expected.append(.blessing)
    }

    /// In the archive, a key must not leave this node before it has arrived at the target.
    private mutating func exchangeTimes() {
        guard let clock = transfer.clock else { return }
        appendCommand(["CLUSTER", "CLOCK", "\(clock.exactTime())"].map { Array($0.utf8) })
        expected.append(.time)
    }

    private mutating func appendCommand(_ words: [[UInt8]]) {
        add(Array("*\(words.count)\r\n".utf8))
        for word in words {
            add(Array("$\(word.count)\r\n".utf8))
            add(word)
            add([0x0d, 0x0a])
        }
    }

    private mutating func add(_ bytes: [UInt8]) {
        if bytes.count < Self.blockByteCount, let last = output.indices.last,
            output[last].count + bytes.count <= Self.blockByteCount
        {
            output[last] += bytes
        } else {
            output.append(bytes)
        }
    }
}
