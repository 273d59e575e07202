// An array in RDB files and DUMP payloads, as Redis 8.8 stores it. All numbers are RDB lengths.
//
//     count                 the number of values
//     0  |  1 last          whether the cursor has moved, and the index before it
//     index tag value       for each value

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

extension SparseArray: ExactlyStoredValue {
    /// The forms of a value. Redis uses numbers only if they print as the text that the client has sent.
    private enum Tag: UInt64 {
        case string
        case integer
        case double
        case shortString
    }

    static let format = ValueFormat(
        type: 28,
        since: .redis88,
        layout: [
            .counted(
                header: [.choice([[], [.length]])],
                [.length, .choice([[.string], [.bytes(8)], [.bytes(8)], [.string]])]
            )
        ]
    )

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        self.init()
        let start = decoder.offset
        let storedCount = try decoder.readLength()
        switch try decoder.readLength() {
        case 0: break
        case 1: cursor = try decoder.readLength() &+ 1
        default: throw .brokenCollection(offset: start)
        }
        for _ in 0..<storedCount {
            let index = try decoder.readLength()
            guard index <= IndexRange.greatestIndex, let tag = Tag(rawValue: try decoder.readLength()) else {
                throw .brokenCollection(offset: decoder.offset)
            }
            switch tag {
            case .string, .shortString: try decoder.withString { set(index, to: $0) }
            case .integer: withIntegerText(try decoder.readFixed(Int64.self)) { set(index, to: $0) }
            case .double:
                Self.text(of: Double(bitPattern: try decoder.readFixed(UInt64.self))).withBytes { set(index, to: $0) }
            }
        }
        guard UInt64(count) == storedCount else { throw .brokenCollection(offset: start) }
    }

    func write(to encoder: inout RDBEncoder) {
        encoder.write(length: UInt64(count))
        encoder.write(length: cursor == 0 ? 0 : 1)
        if cursor != 0 { encoder.write(length: cursor - 1) }
        visit(.all) { index, value in
            encoder.write(length: index)
            encoder.write(length: Tag.string.rawValue)
            encoder.write(string: value)
            return true
        }
    }

    /// A whole number ends with ".0", because it would be stored as an integer otherwise.
    private static func text(of number: Double) -> [UInt8] {
        guard number.magnitude < 1e19, number == number.rounded() else { return withDoubleText(number) { $0.array } }
        return withFixedText(number, digitsAfterPoint: 1) { $0.array }
    }
}
