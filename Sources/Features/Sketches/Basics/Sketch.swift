// The parts that all five types have in common: their limits, and the ways in which commands reach them.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

protocol Sketch: StoredValue {
    static var missing: CommandError { get }
    static var present: CommandError { get }
}

extension Sketch {
    /// A sketch is never removed for being empty.
    var count: Int { 1 }
}

/// Returns a number of bytes as an integer, or throws if there is no room for them.
typealias SizeCheck = (Double) throws(CommandError) -> Int

enum Limit {
    /// For one layer or table, whatever the directives say.
    static let byteCount = 1 << 36
    /// For the rows of a sketch, whose numbers are the seeds of their hash functions.
    static let depths = 1...Int(UInt32.max)
    /// For counts of items, so that sums of them cannot overflow.
    static let itemCounts = 0...1 << 61
}

extension Int {
    /// Adds one to a count, unless no file could have it then.
    @inline(__always)
    mutating func countOne() { if self < 1 << 61 { self += 1 } }
}

extension ValueKind {
    init(module name: StaticString) { self.init(name: name, encodingName: "raw", digestNumber: 5) }
}

extension KeyEvent {
    static func module(_ name: StaticString) -> Self { Self(name, letter: UInt8(ascii: "d")) }
}

extension ValueDigest {
    mutating func append(_ numbers: [Int]) { for number in numbers { withIntegerText(Int64(number)) { append($0) } } }
}

extension RDBEncoder {
    mutating func write(moduleNumbers numbers: Int...) { for number in numbers { write(moduleNumber: UInt64(number)) } }
}

extension [UInt8] {
    /// Appends a little-endian number.
    mutating func append(_ number: Int, byteCount: Int) {
        for place in 0..<byteCount { append(UInt8(truncatingIfNeeded: number >> (8 * place))) }
    }
}

extension ReplyBuffer {
    /// Writes a map of names and counts. Nil is null.
    func facts(_ facts: [(name: StaticString, count: Int?)]) {
        map(facts.count)
        for (name, count) in facts {
            simple(name)
            if let count { integer(count) } else { null() }
        }
    }
}

extension Call {
    /// Returns the value of the first key for a command that reads it.
    func sketch<Value: Sketch>(_ type: Value.Type, at index: Int = 1) throws(CommandError) -> Box<Value> {
        guard let box = try readBox(key(index), of: type) else { throw type.missing }
        return box
    }

    func changeableSketch<Value: Sketch>(_ type: Value.Type) throws(CommandError) -> Box<Value> {
        guard let box = try findBox(key(1), of: type) else { throw type.missing }
        return box
    }

    /// Stores a new value under the first key, and replies OK.
    func create<Value: Sketch>(_ event: StaticString, _ make: () throws(CommandError) -> Value) throws(CommandError) {
        let key = key(1)
        guard try findBox(key, of: Value.self) == nil else { throw Value.present }
        _ = makeBox(key, try make())
        didChange(key, .module(event))
        reply.ok()
    }

    /// Throws if a client passes a limit that Redis does not have.
    func require(_ number: Int, atMost limit: Int, _ refusal: StaticString) throws(CommandError) {
        guard number <= limit || host.isReplaying else { throw .text(refusal) }
    }

    /// Redis also reads hexadecimal numbers, and passes them on.
    func number(_ text: Bytes) -> Double? { parseDouble(text, allowsHexadecimal: host.isReplaying) }

    /// Returns a size if there is room for it. A replica must take what its primary has taken.
    func checkedSize(_ byteCount: Double) throws(CommandError) -> Int {
        let limit = host.isReplaying ? Limit.byteCount : 8 * min(longestString, Limit.byteCount / 8)
        guard byteCount <= Double(limit) else {
            throw .text("ERR The value would be larger than eight times proto-max-bulk-len")
        }
        guard executor.hasRoom(for: Int(byteCount)) else { throw .text("OOM The value would not fit into maxmemory") }
        return Int(byteCount)
    }
}

/// Redis reads the options of filters loosely, and passes them on as it got them.
extension OptionReader {
    /// Takes a keyword. In a replay, its first letters are enough.
    mutating func take(_ keyword: StaticString, orPrefix prefix: String, _ call: Call) -> Bool {
        if take(keyword) { return true }
        guard call.host.isReplaying, next?.text.uppercased().hasPrefix(prefix) == true else { return false }
        skip()
        return true
    }

    /// Refuses an unknown word of a client. In a replay, it passes the word.
    mutating func skipUnknown(_ call: Call, orThrow error: CommandError) throws(CommandError) {
        guard call.host.isReplaying else { throw error }
        skip()
    }
}

extension Command {
    static func reading(
        _ name: String,
        _ summary: String,
        arity: Arity,
        _ syntax: String = "",
        in group: Group,
        isFast: Bool = false,
        _ body: @escaping Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: arity,
            keys: .one(at: 1, [.readOnly, .access]),
            flags: isFast ? [.readonly, .fast] : .readonly,
            group: group,
            since: "8.0.0",
            complexity: isFast ? "O(1)" : "O(N) where N is the size of the request and of the reply",
            syntax: syntax.isEmpty ? "<key:key>" : "<key:key> " + syntax,
            body
        )
    }

    static func writing(
        _ name: String,
        _ summary: String,
        arity: Arity,
        _ syntax: String = "",
        in group: Group,
        flags: CommandFlags = .denyoom,
        traits: CommandTraits = [],
        _ body: @escaping Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: arity,
            keys: .one(at: 1, [.readWrite, .access, .update]),
            flags: flags.union(.write),
            traits: traits,
            group: group,
            since: "8.0.0",
            complexity: flags.contains(.fast) ? "O(1)" : "O(N) where N is the size of the request",
            syntax: syntax.isEmpty ? "<key:key>" : "<key:key> " + syntax,
            body
        )
    }
}
