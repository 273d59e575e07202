// Tests the codec for messages between nodes, with known, random and damaged bytes.

import ApusKeyspace
import ApusProtocol
import Testing

private enum Field: Equatable {
    case varint(UInt64)
    case fixed(UInt64, ByteOrder)
    case flag(Bool)
    case string([UInt8])

    init(using random: inout SplitMix) {
        let number = random.next() >> Int.random(in: 0...64, using: &random)
        switch Int.random(in: 0..<4, using: &random) {
        case 0: self = .varint(number)
        case 1: self = .fixed(number, Bool.random(using: &random) ? .littleEndian : .bigEndian)
        case 2: self = .flag(number.isMultiple(of: 2))
        default: self = .string((0..<number % 140).map { _ in .random(in: 0 ... .max, using: &random) })
        }
    }
}

private func encode(_ fields: [Field]) -> [UInt8] {
    var writer = WireWriter()
    for field in fields {
        switch field {
        case .varint(let number): writer.varint(number)
        case .fixed(let number, let order): writer.fixed(number, order)
        case .flag(let isOn): writer.flag(isOn)
        case .string(let string): writer.string(string)
        }
    }
    return writer.bytes
}

private func decode(_ message: [UInt8], like fields: [Field]) -> [Field]? {
    try? WireReader.reading(message) { reader in
        try fields.map { field -> Field in
            switch field {
            case .varint: .varint(try reader.varint())
            case .fixed(_, let order): .fixed(try reader.fixed(order), order)
            case .flag: .flag(try reader.flag())
            case .string: .string(try reader.string().array)
            }
        }
    }
}

@Suite struct `The wire codec` {
    private static let greatestVarint = [UInt8](repeating: 0xFF, count: 9) + [1]

    /// A varint is an unsigned LEB128.
    @Test func `keeps its format`() {
        #expect(encode([.varint(0), .varint(127), .varint(128), .varint(300)]) == [0, 0x7F, 0x80, 1, 0xAC, 2])
        #expect(encode([.varint(.max)]) == Self.greatestVarint)
        #expect(encode([.fixed(0x0102, .littleEndian)]) == [2, 1, 0, 0, 0, 0, 0, 0])
        #expect(encode([.fixed(0x0102, .bigEndian)]) == [0, 0, 0, 0, 0, 0, 1, 2])
        #expect(encode([.flag(true), .string([7, 8]), .string([])]) == [1, 2, 7, 8, 0])
    }

    @Test func `refuses impossible values`() {
        #expect(decode([2], like: [.flag(true)]) == nil)
        #expect(decode([0x80] + Self.greatestVarint, like: [.varint(0)]) == nil)
        #expect(decode(Self.greatestVarint, like: [.string([])]) == nil)
    }

    @Test(arguments: 0..<8 as Range<UInt64>)
    func `reads what was written, refuses each truncation, and survives damage`(seed: UInt64) {
        var random = SplitMix(state: seed)
        for _ in 0..<20 {
            let fields = (0..<6).map { _ in Field(using: &random) }
            let message = encode(fields)

            #expect(decode(message, like: fields) == fields)
            for offset in message.indices {
                #expect(decode(Array(message[..<offset]), like: fields) == nil)
                let pieces = [[], [0x80], Self.greatestVarint, [.random(in: 0 ... .max, using: &random)]]
                var damaged = message
                damaged.replaceSubrange(offset...offset, with: pieces.randomElement(using: &random) ?? [])
                #expect(encode(decode(damaged, like: fields) ?? []).count <= damaged.count)
            }
        }
    }
}
