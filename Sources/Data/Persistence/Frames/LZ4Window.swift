// Decompresses blocks with liblz4.

internal import ApusProtocol
internal import CApusSystem

/// The earlier output, to which a block may refer, followed by the output of the current block.
///
/// Memory: owns a buffer of 64 KiB plus the maximum block size. Invariant: all bytes are initialized, and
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

    init(blockByteCount: Int) {
        capacity = Self.historyByteCount + blockByteCount
        unsafe base = .allocate(byteCount: capacity, alignment: 8)
        // liblz4 accepts a reference with the distance 0, which must not reveal former contents of the memory.
        unsafe base.initializeMemory(as: CChar.self, repeating: 0, count: capacity)
    }

    deinit { unsafe base.deallocate() }

    /// The output of the last block. It is valid until the next call of `copy` or `decompress`.
    var block: Bytes { unsafe Bytes(base: base + start, count: count - start) }

    /// Adds a block that is not compressed. Returns false if it is too large.
    func copy(_ block: Bytes) -> Bool {
        beginBlock()
        guard block.count <= capacity - count else { return false }
        unsafe block.copy(to: base + count)
        count += block.count
        return true
    }

    /// Decompresses a block. Returns false if it is invalid or too large.
    func decompress(_ block: Bytes) -> Bool {
        beginBlock()
        let history = unsafe base.assumingMemoryBound(to: CChar.self)
        let byteCount = unsafe LZ4_decompress_safe_usingDict(
            block.base.assumingMemoryBound(to: CChar.self),
            history + start,
            Int32(clamping: block.count),
            Int32(capacity - start),
            history,
            Int32(start)
        )
        guard byteCount >= 0 else { return false }
        count += Int(byteCount)
        return true
    }

    private func beginBlock() {
        let kept = min(count, Self.historyByteCount)
        unsafe base.copyMemory(from: base + count - kept, byteCount: kept)
        (start, count) = (kept, kept)
    }
}
