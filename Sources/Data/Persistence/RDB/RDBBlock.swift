// A buffer for a part of an RDB file that is being read. Each `RDBKey` refers to such a buffer, so that its value need
// not be copied before it is decoded.

internal import ApusProtocol
internal import Glibc

/// A block of bytes that only grows at its end, up to its capacity.
///
/// Memory: owns its allocation, which exists until the `RDBFileReader` and the last `RDBKey` have released the block.
/// Invariant: bytes before `count` do not change. Thread: the reader's thread appends. Another thread may read the
/// bytes that were appended before it received the block.
@safe
final class RDBBlock: @unchecked Sendable {
    private let base: UnsafeMutableRawPointer
    let capacity: Int
    /// The number of bytes appended. Only the reader's thread may use it.
    private(set) var count = 0

    /// The usual capacity. It is large enough that most keys fit into one block, and small enough to be freed soon.
    static let usualCapacity = 256 << 10
    /// From this size on, the memory of an item is freed piece by piece while the item is copied.
    static let largeByteCount = 4 << 20

    init(capacity: Int) {
        unsafe base = .allocate(byteCount: capacity, alignment: 8)
        self.capacity = capacity
    }

    deinit { unsafe base.deallocate() }

    var bytes: Bytes { unsafe Bytes(base: base, count: count) }

    /// The bytes at `range`, which must have been appended before the caller received the block.
    subscript(range: Range<Int>) -> Bytes {
        precondition(range.lowerBound >= 0 && range.upperBound <= capacity, "the range is out of bounds")
        return unsafe Bytes(base: base + range.lowerBound, count: range.count)
    }

    func append(_ bytes: Bytes) {
        precondition(bytes.count <= capacity - count, "the block is full")
        unsafe (base + count).copyMemory(from: bytes.base, byteCount: bytes.count)
        count += bytes.count
    }

    /// Lets the closure append at most `limit` bytes. Returns the closure's result: the number of bytes written, or a
    /// negative number on failure.
    func fill(atMost limit: Int, _ fill: (UnsafeMutableRawPointer, Int) -> Int) -> Int {
        precondition(limit <= capacity - count, "the block is full")
        let written = unsafe fill(base + count, limit)
        precondition(written <= limit, "more bytes were written than the limit allows")
        count += max(0, written)
        return written
    }
}

extension RDBBlock {
    /// Lends bytes of a block piece by piece, and discards each piece.
    @unsafe
    static func drain(_ bytes: Bytes, into body: (Bytes) -> Void) {
        for start in stride(from: 0, to: bytes.count, by: largeByteCount) {
            let piece = bytes[start..<min(bytes.count, start + largeByteCount)]
            body(piece)
            unsafe discard(piece)
        }
    }

    /// Returns the whole pages among these bytes of a block to the kernel. Nobody may read the bytes afterwards.
    @unsafe
    static func discard(_ bytes: Bytes) {
        let page = Int(getpagesize())
        let head = unsafe -Int(bitPattern: bytes.base) & (page - 1)
        guard bytes.count - head >= page else { return }
        unsafe madvise(
            UnsafeMutableRawPointer(mutating: bytes.base) + head,
            (bytes.count - head) & -page,
            MADV_DONTNEED
        )
    }
}
