// Reads and writes the bits of a string, up to 64 at a time. Bit 0 is the highest bit of the first byte.

internal import ApusKernels
internal import ApusKeyspace
internal import ApusProtocol

/// The bits of borrowed bytes. All bits after the end are zero.
struct Bits {
    private let bytes: Bytes

    init(_ bytes: Bytes) { self.bytes = bytes }

    subscript(index: Int) -> Bool { integer(at: index, bitCount: 1) == 1 }

    /// Returns the number of ones in a range within the bytes.
    func onesCount(in range: Range<Int>) -> Int {
        guard !range.isEmpty else { return 0 }
        let covering = bytes[range.lowerBound >> 3..<(range.upperBound + 7) >> 3]
        let before = covering[0] & ~(0xFF >> (range.lowerBound & 7))
        let after = covering[covering.count - 1] & ~(0xFF << (-range.upperBound & 7))
        return Kernels.chosen.onesCount(in: covering) - before.nonzeroBitCount - after.nonzeroBitCount
    }

    /// Returns the position of the first bit that equals `bit`, in a range within the bytes.
    func firstIndex(of bit: Bool, in range: Range<Int>) -> Int? {
        guard !range.isEmpty else { return nil }
        // XOR with `flip` turns the bits that are searched for into ones, and the others into zeros.
        let flip: UInt8 = bit ? 0 : .max
        var offset = range.lowerBound >> 3
        var byte = (bytes[offset] ^ flip) & (0xFF >> (range.lowerBound & 7))
        if byte == 0 {
            let end = (range.upperBound + 7) >> 3
            offset += 1 + Kernels.chosen.firstOffset(in: bytes[offset + 1..<end], otherThan: flip)
            guard offset < end else { return nil }
            byte = bytes[offset] ^ flip
        }
        let found = offset * 8 + byte.leadingZeroBitCount
        return found < range.upperBound ? found : nil
    }

    /// Returns `bitCount` ≤ 64 bits from `index` on as a number.
    func integer(at index: Int, bitCount: Int) -> UInt64 {
        let (offset, shift) = (index >> 3, index & 7)
        var word = bytes.wordInOrder(at: offset) << shift
        if shift + bitCount > 64, offset + 8 < bytes.count { word |= UInt64(bytes[offset + 8]) >> (8 - shift) }
        return word >> (64 - bitCount)
    }
}

extension MutableBytes {
    /// Writes the lowest `bitCount` ≤ 64 bits of `number`, beginning at the bit at `index`.
    func store(_ number: UInt64, atBit index: Int, bitCount: Int) {
        var (index, left) = (index, bitCount)
        while left > 0 {
            let room = 8 - index & 7
            let step = min(room, left)
            let mask = UInt8(truncatingIfNeeded: (1 << step - 1) << (room - step))
            let bits = UInt8(truncatingIfNeeded: (number >> (left - step)) << (room - step))
            self[index >> 3] = self[index >> 3] & ~mask | bits & mask
            index += step
            left -= step
        }
    }
}

extension Bytes {
    /// Returns eight bytes from `offset` on as a big-endian number. Bytes after the end are zero.
    @inline(__always)
    fileprivate func wordInOrder(at offset: Int) -> UInt64 { UInt64(bigEndian: word(at: offset)) }

    /// Returns eight bytes from `offset` on in memory order. Bytes after the end are zero.
    @inline(__always)
    private func word(at offset: Int) -> UInt64 {
        if offset + 8 <= count { return unsafe base.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }
        return lastWord(at: offset)
    }

    private func lastWord(at offset: Int) -> UInt64 {
        var word: UInt64 = 0
        for index in stride(from: offset, to: count, by: 1) { word |= UInt64(self[index]) << (8 * (index - offset)) }
        return UInt64(littleEndian: word)
    }
}
