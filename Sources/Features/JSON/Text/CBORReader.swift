// Converts CBOR (RFC 8949) to JSON text. Redis 8.8 stores documents in this form, with the typed arrays of RFC 8746.

internal import ApusProtocol

/// The input cannot be trusted. Nor can the output, which must pass `JSONParser`.
struct CBORReader {
    struct Malformed: Error {}

    private enum Major: UInt8 { case unsigned, negative, bytes, text, array, map, tag, simple }

    private let input: Bytes
    private var offset = 0
    private var output: [UInt8] = []

    static func text(of input: Bytes, greatestDepth: Int) throws(Malformed) -> [UInt8] {
        var reader = CBORReader(input: input)
        try reader.readItem(levels: greatestDepth)
        guard reader.offset == input.count else { throw Malformed() }
        return reader.output
    }

    private mutating func read(_ byteCount: UInt64) throws(Malformed) -> Bytes {
        guard byteCount <= input.count - offset else { throw Malformed() }
        defer { offset += Int(byteCount) }
        return input[offset..<offset + Int(byteCount)]
    }

    /// - Returns: `form` is the lower five bits. `argument` is nil for an indefinite length.
    private mutating func readHead() throws(Malformed) -> (major: Major, form: UInt8, argument: UInt64?) {
        let first = try read(1)[0]
        let form = first & 31
        guard let major = Major(rawValue: first >> 5), !(28...30).contains(form) else { throw Malformed() }
        guard (24...27).contains(form) else { return (major, form, form == 31 ? nil : UInt64(form)) }
        let bytes = try read(1 << UInt64(form - 24))
        return (major, form, (0..<bytes.count).reduce(0) { $0 << 8 | UInt64(bytes[$1]) })
    }

    private mutating func readItem(levels: Int) throws(Malformed) {
        switch try readHead() {
        case (.unsigned, _, let number?): output += String(number).utf8
        case (.negative, _, let number?): output += String(-1 - Int128(number)).utf8
        case (.text, _, let length?):
            guard let text = String(validating: try read(length).array, as: UTF8.self) else { throw Malformed() }
            output.append(quoting: text)
        case (.array, _, let count): try readContainer(count, isMap: false, levels: levels)
        case (.map, _, let count): try readContainer(count, isMap: true, levels: levels)
        case (.tag, _, let tag?): try readTypedArray(tag)
        case (.simple, 20, _): output += "false".utf8
        case (.simple, 21, _): output += "true".utf8
        case (.simple, 22, _): output += "null".utf8
        case (.simple, 25, let bits?): try append(Double(Float16(bitPattern: UInt16(bits))))
        case (.simple, 26, let bits?): try append(Double(Float(bitPattern: UInt32(bits))))
        case (.simple, 27, let bits?): try append(Double(bitPattern: bits))
        default: throw Malformed()
        }
    }

    private mutating func readContainer(_ count: UInt64?, isMap: Bool, levels: Int) throws(Malformed) {
        guard levels > 0 else { throw Malformed() }
        output.append(isMap ? .objectStart : .arrayStart)
        var index: UInt64 = 0
        while count.map({ index < $0 }) ?? (offset < input.count && input[offset] != 0xFF) {
            if index > 0 { output.append(.comma) }
            if isMap {
                try readItem(levels: 0)
                output.append(.colon)
            }
            try readItem(levels: levels - 1)
            index += 1
        }
        if count == nil { _ = try read(1) }
        output.append(isMap ? .objectEnd : .arrayEnd)
    }

    /// Reads a byte string of little-endian numbers.
    private mutating func readTypedArray(_ tag: UInt64) throws(Malformed) {
        let width =
            switch tag {
            case 64, 72: 1
            case 69, 77, 84, 65536: 2
            case 70, 78, 85: 4
            case 71, 79, 86: 8
            default: throw Malformed()
            }
        guard case (.bytes, _, let length?) = try readHead(), length % UInt64(width) == 0 else { throw Malformed() }
        let bytes = try read(length)
        output.append(.arrayStart)
        for start in stride(from: 0, to: bytes.count, by: width) {
            if start > 0 { output.append(.comma) }
            let bits = (0..<width).reduce(UInt64(0)) { $0 | UInt64(bytes[start + $1]) << (8 * $1) }
            let unusedBitCount = 64 - 8 * width
            switch tag {
            case 64...71: output += String(bits).utf8
            case 72...79: output += String(Int64(bitPattern: bits << unusedBitCount) >> unusedBitCount).utf8
            case 84: try append(Float(Float16(bitPattern: UInt16(bits))))
            case 85: try append(Float(bitPattern: UInt32(bits)))
            case 86: try append(Double(bitPattern: bits))
            default: try append(Float(bitPattern: UInt32(bits) << 16))  // bfloat16
            }
        }
        output.append(.arrayEnd)
    }

    private mutating func append(_ number: some FloatingPoint & CustomStringConvertible) throws(Malformed) {
        guard number.isFinite else { throw Malformed() }
        output += number.description.utf8
    }
}
