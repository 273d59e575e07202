// Integers of any size and floating-point numbers in either byte order, for `cmsgpack` and `struct`.

internal import ApusProtocol

enum Endianness {
    case littleEndian, bigEndian

    /// Appends the lowest bytes of `value`. Bytes beyond the eighth are zero.
    func append(_ value: UInt64, byteCount: Int, to output: ReplyBuffer) {
        for offset in 0..<byteCount {
            output.append(byte: UInt8(truncatingIfNeeded: value >> shift(at: offset, of: byteCount)))
        }
    }

    /// Returns the lowest 64 bits of an integer.
    func unsigned(_ bytes: Bytes) -> UInt64 {
        (0..<bytes.count).reduce(0) { $0 | UInt64(bytes[$1]) << shift(at: $1, of: bytes.count) }
    }

    func signed(_ bytes: Bytes) -> Int64 {
        let unusedBits = max(0, 64 - 8 * bytes.count)
        return Int64(bitPattern: unsigned(bytes) << unusedBits) >> unusedBits
    }

    /// Returns a floating-point number of four or eight bytes.
    func float(_ bytes: Bytes) -> Double {
        bytes.count == 4 ? Double(Float(bitPattern: UInt32(unsigned(bytes)))) : Double(bitPattern: unsigned(bytes))
    }

    private func shift(at offset: Int, of byteCount: Int) -> Int {
        8 * (self == .littleEndian ? offset : byteCount - 1 - offset)
    }
}
