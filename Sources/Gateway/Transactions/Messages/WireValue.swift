// The values in the protocol's messages and records. Numbers are varints, and a list begins with its length.

internal import ApusCluster
internal import ApusProtocol

protocol WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage)
    func write(to writer: inout WireWriter)
}

extension WireWriter {
    mutating func time(_ time: Int64) { varint(UInt64(bitPattern: time)) }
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

    mutating func optionalString(_ bytes: [UInt8]?) {
        flag(bytes != nil)
        if let bytes { string(bytes) }
    }

    mutating func optional(_ value: (some WireValue)?) {
        flag(value != nil)
        value?.write(to: &self)
    }
}

extension WireReader {
    mutating func slot() throws(MalformedMessage) -> Int { try number(below: slotCount) }
    mutating func time() throws(MalformedMessage) -> Int64 { Int64(bitPattern: try varint()) }
    mutating func value<Value: WireValue>() throws(MalformedMessage) -> Value { try Value(from: &self) }

    mutating func list<Value: WireValue>() throws(MalformedMessage) -> [Value] {
        var values: [Value] = []
        let count = try count()
        values.reserveCapacity(min(count, 1024))
        for _ in 0..<count { values.append(try value()) }
        return values
    }

    mutating func optional<Value: WireValue>() throws(MalformedMessage) -> Value? { try flag() ? value() : nil }

    mutating func optionalString() throws(MalformedMessage) -> Bytes? { try flag() ? string() : nil }

    mutating func choice<Choice: RawRepresentable<Int>>() throws(MalformedMessage) -> Choice {
        guard let choice = Choice(rawValue: try number()) else { throw MalformedMessage() }
        return choice
    }
}

extension WireValue {
    static func decode(_ bytes: Bytes) throws(MalformedMessage) -> Self {
        var reader = WireReader(bytes)
        return try reader.value()
    }

    func encode(after prefix: [UInt8] = []) -> [UInt8] {
        var writer = WireWriter(after: prefix, capacity: 256)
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
    init(from reader: inout WireReader) throws(MalformedMessage) { self.init(value: try reader.varint()) }
    func write(to writer: inout WireWriter) { writer.varint(value) }
}
