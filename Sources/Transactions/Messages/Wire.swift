// The encoding of the protocol's messages and records.
//
// A number has seven bits in each byte, the lowest first, and the high bit says that more follow. Bytes and lists begin
// with their length. A structure is its fields in order.

internal import ApusCluster
internal import ApusProtocol

public struct MalformedMessage: Error {}

protocol WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage)
    func write(to writer: inout WireWriter)
}

struct WireWriter {
    private(set) var bytes: [UInt8]

    init(after prefix: [UInt8] = []) {
        bytes = prefix
        bytes.reserveCapacity(256)
    }

    mutating func word(_ word: UInt64) {
        var rest = word
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    mutating func number(_ number: Int) { word(UInt64(number)) }
    mutating func time(_ time: Int64) { word(UInt64(bitPattern: time)) }
    mutating func flag(_ isOn: Bool) { bytes.append(isOn ? 1 : 0) }
    mutating func text(_ text: String) { string(Array(text.utf8)) }
    mutating func string(_ string: [UInt8]) { string.withBytes { self.string($0) } }

    mutating func string(_ string: Bytes) {
        number(string.count)
        bytes.append(string)
    }

    mutating func value(_ value: some WireValue) { value.write(to: &self) }

    /// Writes a case of an enum.
    mutating func variant(_ tag: Int, _ value: some WireValue) {
        number(tag)
        value.write(to: &self)
    }

    mutating func list(_ values: [some WireValue]) {
        number(values.count)
        for value in values { value.write(to: &self) }
    }

    mutating func optional(_ value: (some WireValue)?) {
        flag(value != nil)
        value?.write(to: &self)
    }
}

struct WireReader {
    private var rest: Bytes
    private lazy var words = ArgumentVector(capacity: 8)

    init(_ bytes: Bytes) { rest = bytes }

    mutating func word() throws(MalformedMessage) -> UInt64 {
        var word: UInt64 = 0
        for index in 0..<min(10, rest.count) {
            word |= UInt64(rest[index] & 0x7F) &<< UInt64(7 * index)
            guard rest[index] < 0x80 else { continue }
            rest = rest[(index + 1)..<rest.count]
            return word
        }
        throw MalformedMessage()
    }

    mutating func number(below limit: Int = 1 << 48) throws(MalformedMessage) -> Int {
        guard let number = Int(exactly: try word()), number < limit else { throw MalformedMessage() }
        return number
    }

    mutating func slot() throws(MalformedMessage) -> Int { try number(below: slotCount) }
    mutating func time() throws(MalformedMessage) -> Int64 { Int64(bitPattern: try word()) }
    mutating func flag() throws(MalformedMessage) -> Bool { try number(below: 2) == 1 }

    mutating func string() throws(MalformedMessage) -> Bytes {
        let count = try count()
        defer { rest = rest[count..<rest.count] }
        return rest[0..<count]
    }

    /// Reads the words of a command, of which there is at least one.
    mutating func arguments() throws(MalformedMessage) -> OwnedArguments {
        let (count, words) = (try count(), words)
        guard count > 0 else { throw MalformedMessage() }
        words.truncate(to: 0)
        for _ in 0..<count { words.append(try string()) }
        return OwnedArguments(copying: words.slice(from: 0, count: count))
    }

    mutating func value<Value: WireValue>() throws(MalformedMessage) -> Value { try Value(from: &self) }

    mutating func list<Value: WireValue>() throws(MalformedMessage) -> [Value] {
        var values: [Value] = []
        for _ in 0..<(try count()) { values.append(try value()) }
        return values
    }

    mutating func optional<Value: WireValue>() throws(MalformedMessage) -> Value? { try flag() ? value() : nil }

    mutating func choice<Choice: RawRepresentable<Int>>() throws(MalformedMessage) -> Choice {
        guard let choice = Choice(rawValue: try number()) else { throw MalformedMessage() }
        return choice
    }

    /// Each element has at least one byte.
    private mutating func count() throws(MalformedMessage) -> Int {
        let count = try number()
        guard count <= rest.count else { throw MalformedMessage() }
        return count
    }
}

extension WireValue {
    static func decode(_ bytes: Bytes) throws(MalformedMessage) -> Self {
        var reader = WireReader(bytes)
        return try reader.value()
    }

    func encode(after prefix: [UInt8] = []) -> [UInt8] {
        var writer = WireWriter(after: prefix)
        write(to: &writer)
        return writer.bytes
    }
}

extension NodeID: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        guard let id = NodeID(digits: try reader.string().array) else { throw MalformedMessage() }
        self = id
    }

    func write(to writer: inout WireWriter) { writer.text(description) }
}

extension SlotDigest: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) { self.init(value: try reader.word()) }
    func write(to writer: inout WireWriter) { writer.word(value) }
}
