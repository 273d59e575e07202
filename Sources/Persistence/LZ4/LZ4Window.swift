// Decompresses blocks of LZ4.
//
// A block consists of pairs of literal bytes and a reference to earlier output (a match). Each pair begins with a
// token: the upper four bits are the number of literals, the lower four the length of the match minus four. If such a
// field is 15, further bytes are added to it, up to and including the first that is not 255. A reference is stored as a
// two-byte distance. The last pair has no reference.
//
// - Source: the specification of the LZ4 block format. `lz4` 1.9.4 created the frames in the tests.

internal import ApusProtocol

/// The earlier output, to which a block may refer, followed by the output of the current block.
///
/// Memory: owns a buffer of 64 KiB plus the maximum block size. Invariant: bytes before `count` are initialized, and
/// `start ≤ count ≤ capacity`. Thread: one at a time.
@safe
final class LZ4Window {
    private let base: UnsafeMutableRawPointer
    private let capacity: Int
    /// Where the current block begins.
    private var start = 0
    private var count = 0

    /// The greatest distance of a reference, plus one.
    private static let historyByteCount = 64 << 10
    private static let shortestReference = 4

    init(blockByteCount: Int) {
        capacity = Self.historyByteCount + blockByteCount
        unsafe base = .allocate(byteCount: capacity, alignment: 8)
    }

    deinit { unsafe base.deallocate() }

    /// The output of the last block. It is valid until the next call of `copy` or `decompress`.
    var block: Bytes { unsafe Bytes(base: base + start, count: count - start) }

    /// Adds a block that is not compressed. Returns false if it is too large.
    func copy(_ block: Bytes) -> Bool {
        beginBlock()
        return put(block)
    }

    /// Decompresses a block. Returns false if it is invalid or too large.
    func decompress(_ block: Bytes) -> Bool {
        beginBlock()
        var offset = 0
        while offset < block.count {
            let token = Int(block[offset])
            offset += 1
            guard let literalCount = length(token >> 4, in: block, at: &offset), literalCount <= block.count - offset,
                put(block[offset..<offset + literalCount])
            else { return false }
            offset += literalCount
            guard offset < block.count else { return true }

            guard block.count - offset >= 2 else { return false }
            let distance = Int(block.word16(at: offset))
            offset += 2
            guard let referenceCount = length(token & 0xF, in: block, at: &offset),
                putCopy(distance: distance, count: referenceCount + Self.shortestReference)
            else { return false }
        }
        return false  // Invalid: the block is empty, or its last pair has a reference.
    }

    private func beginBlock() {
        let kept = min(count, Self.historyByteCount)
        unsafe base.copyMemory(from: base + count - kept, byteCount: kept)
        (start, count) = (kept, kept)
    }

    /// Returns a length: four bits of the token plus any extension bytes at `offset`; nil if the block ends too early.
    /// The sum cannot overflow, since a block has at most 4 MiB.
    private func length(_ bits: Int, in block: Bytes, at offset: inout Int) -> Int? {
        guard bits == 0xF else { return bits }
        var sum = bits
        while offset < block.count {
            let byte = block[offset]
            offset += 1
            sum += Int(byte)
            if byte != 0xFF { return sum }
        }
        return nil
    }

    private func put(_ bytes: Bytes) -> Bool {
        guard bytes.count <= capacity - count else { return false }
        unsafe (base + count).copyMemory(from: bytes.base, byteCount: bytes.count)
        count += bytes.count
        return true
    }

    /// Repeats earlier output, which may overlap the new bytes.
    private func putCopy(distance: Int, count length: Int) -> Bool {
        guard distance > 0, distance <= count, length <= capacity - count else { return false }
        var left = length
        while left > 0 {
            // At most `distance` bytes are copied at a time, so that every source byte is written before it is read.
            let piece = min(left, distance)
            unsafe (base + count).copyMemory(from: base + count - distance, byteCount: piece)
            count += piece
            left -= piece
        }
        return true
    }
}
