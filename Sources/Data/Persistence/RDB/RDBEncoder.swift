// Encodes the basic elements of the RDB format: lengths, strings and numbers.

public import ApusProtocol

/// Appends RDB elements to bytes in memory, or passes them to `output` in blocks.
public struct RDBEncoder {
    /// The bytes that were written, but not passed to `output` yet.
    public private(set) var bytes: [UInt8] = []
    /// The version of the format. Writing a hash with field expiries raises a version before 12 to `.valkey9`.
    private(set) var version: RDBVersion
    private let compresses: Bool
    /// Gets the bytes whenever there are enough for a block. Nil: they stay in memory.
    private let output: ((Bytes) -> Void)?
    /// The checksum of the bytes that were passed to `output`.
    private(set) var checksum = CRC64()
    /// The key to write between the next type byte and its value. RDB files contain keys, but DUMP payloads do not.
    private var key: Bytes?

    private static let blockByteCount = 64 << 10

    /// The minimum length of a string that is compressed. Compressing a shorter one would save too little.
    private static let compressedFrom = 21
    /// The longer head of a compressed string would take up most of a smaller saving.
    private static let leastSaving = 5
    /// The length of the longest 32-bit integer as text: "-2147483648".
    private static let longestInteger = 11

    /// - Parameters:
    ///   - compresses: whether long strings are compressed (`rdbcompression`).
    ///   - output: gets the bytes in blocks. Nil: they stay in `bytes`.
    public init(version: RDBVersion = .redis7, compresses: Bool = true, output: ((Bytes) -> Void)? = nil) {
        (self.version, self.compresses, self.output) = (version, compresses, output)
        bytes.reserveCapacity(400)  // Most payloads then need no second allocation.
    }

    public mutating func write(byte: UInt8) { bytes.append(byte) }

    public mutating func write(type: RDBType) {
        if type == .volatileHash, !version.isValkey { version = .valkey9 }
        if type == .setWithTimes, key == nil { version = .redis812 }  // A file has its version already.
        write(typeNumber: type.number)
    }

    /// Writes the number of a boxed type, and raises the version to one that has it.
    mutating func write(typeNumber: UInt8, since least: RDBVersion) {
        if !version.includes(least) { version = least }
        write(typeNumber: typeNumber)
    }

    private mutating func write(typeNumber: UInt8) {
        bytes.append(typeNumber)
        if let key {
            self.key = nil
            write(string: key)
        }
    }

    /// Sets the key that is written after the next type.
    mutating func write(afterType key: Bytes) { self.key = key }

    /// Appends bytes without a length.
    public mutating func write(raw: Bytes) {
        guard let output, raw.count >= RDBEncoder.blockByteCount else { return bytes.append(raw) }
        passOn()
        checksum.update(with: raw)  // A long string is not copied.
        output(raw)
    }

    /// Passes all bytes to `output`, if there is one.
    mutating func passOn() {
        guard let output, !bytes.isEmpty else { return }
        bytes.withBytes { block in
            checksum.update(with: block)
            output(block)
        }
        bytes.removeAll(keepingCapacity: true)
    }

    /// Replaces the first `start.count` bytes.
    mutating func overwriteStart(with start: [UInt8]) { bytes.replaceSubrange(0..<start.count, with: start) }

    /// Writes a count or another non-negative number in the shortest of four encodings.
    public mutating func write(length: UInt64) {
        passOnIfFull()
        switch length {
        case 0..<(1 << 6):
            bytes.append(LengthForm.six | UInt8(length))
        case 0..<(1 << 14):
            bytes.append(LengthForm.fourteen | UInt8(length >> 8))
            bytes.append(UInt8(length & 0xFF))
        case 0...UInt64(UInt32.max):
            bytes.append(LengthForm.thirtyTwo)
            write(bits: UInt32(length).byteSwapped)
        default:
            bytes.append(LengthForm.sixtyFour)
            write(bits: length.byteSwapped)
        }
    }

    /// Writes a string: as an integer if it is the text of a small one, compressed if compression is on and the string
    /// is long and shrinks enough, otherwise as it is.
    public mutating func write(string: Bytes) {
        if string.count <= RDBEncoder.longestInteger, let number = parseInteger(string), write(small: number) { return }
        guard compresses, string.count >= RDBEncoder.compressedFrom else { return write(uncompressed: string) }
        withCompressedLZF(string, limit: string.count - RDBEncoder.leastSaving) { block in
            guard let block else { return write(uncompressed: string) }
            write(form: .compressed)
            write(length: UInt64(block.count))
            write(length: UInt64(string.count))
            write(raw: block)
        }
    }

    mutating func write(uncompressed string: Bytes) {
        write(length: UInt64(string.count))
        write(raw: string)
    }

    /// Writes `integer` as a string.
    public mutating func write(string integer: Int64) {
        if write(small: integer) { return }
        withIntegerText(integer) { write(uncompressed: $0) }
    }

    /// Writes a little-endian number of fixed width: a time, a version or a checksum.
    public mutating func write<Number: FixedWidthInteger>(fixed number: Number) { write(bits: number) }

    /// Writes `number` in an encoding for small integers. Returns false if it is too large.
    private mutating func write(small number: Int64) -> Bool {
        if let number = Int8(exactly: number) {
            write(form: .int8)
            write(fixed: number)
        } else if let number = Int16(exactly: number) {
            write(form: .int16)
            write(fixed: number)
        } else if let number = Int32(exactly: number) {
            write(form: .int32)
            write(fixed: number)
        } else {
            return false
        }
        return true
    }

    private mutating func write(form: StringForm) {
        passOnIfFull()
        bytes.append(LengthForm.special | form.rawValue)
    }

    /// Passes the bytes to `output` if there are enough for a block. Called before each length and each string.
    @inline(__always)
    private mutating func passOnIfFull() {
        if output != nil, bytes.count >= RDBEncoder.blockByteCount { passOn() }
    }

    private mutating func write<Number: FixedWidthInteger>(bits: Number) {
        // Two single bytes cost less than a call of `memcpy`.
        guard Number.bitWidth > 16 else {
            for index in 0..<Number.bitWidth / 8 { bytes.append(UInt8(truncatingIfNeeded: bits >> (8 * index))) }
            return
        }
        unsafe withUnsafeBytes(of: bits.littleEndian) { unsafe bytes.append(contentsOf: $0) }
    }
}
