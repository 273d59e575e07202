// Records of one size in chunks of memory, which copies share until they write.

internal import ApusKeyspace
internal import ApusProtocol
internal import CApusSystem

/// Memory: the chunks are counted by references. A lent record is valid until this value changes or ends. Invariant:
/// `bases[i]` is the address of `chunks[i]`. All chunks have room for `chunkLength` records, except a single first one.
@safe
struct Records: @unchecked Sendable {
    @safe
    private final class Chunk {
        let base: UnsafeMutableRawPointer
        let byteCount: Int

        init(byteCount: Int, copying original: Chunk? = nil) {
            self.byteCount = byteCount
            unsafe base = .allocate(byteCount: byteCount, alignment: 16)
            if let original { unsafe base.copyMemory(from: original.base, byteCount: original.byteCount) }
        }

        deinit { unsafe base.deallocate() }
    }

    /// The size of a record in bytes.
    let stride: Int
    private(set) var count = 0
    private let chunkLength: Int
    /// 2⁶⁴ / `chunkLength`, rounded up. A product with it is faster than a division, and exact below 2³².
    private let reciprocal: UInt64
    private var chunks: [Chunk] = []
    /// Reading through these addresses needs no reference counting.
    private var bases: [UnsafeMutableRawPointer] = unsafe []

    /// - Parameter chunkByteCount: the memory that a write copies at most, if the records are small enough.
    init(stride: Int, chunkByteCount: Int) {
        self.stride = stride
        chunkLength = max(2, chunkByteCount / stride)
        reciprocal = .max / UInt64(chunkLength) + 1
    }

    var usedBytes: Int {
        guard let first = chunks.first else { return 0 }
        return chunks.count * (allocatedBytes(for: first.byteCount) + 32) + 2 * chunks.usedBytes
    }

    subscript(index: Int) -> Bytes {
        @inline(__always) get { unsafe Bytes(base: address(of: index), count: stride) }
    }

    /// Asks the processor to load the beginning of a record. It finds the rest of a long one by itself.
    @inline(__always)
    func prefetch(_ index: Int) {
        let start = unsafe address(of: index)
        for offset in Swift.stride(from: 0, to: min(stride, 800) + 56, by: 64) { unsafe apus_prefetch(start + offset) }
    }

    /// Adds a record of zeros.
    mutating func append() {
        let (chunk, position) = count.quotientAndRemainder(dividingBy: chunkLength)
        if chunk == chunks.count {
            chunks.append(Chunk(byteCount: chunk == 0 ? stride : chunkLength * stride))
            unsafe bases.append(chunks[chunk].base)
        } else if position * stride == chunks[chunk].byteCount {
            replace(chunk, byteCount: min(chunkLength, position + (position + 1) / 2) * stride)
        }
        count += 1
        unsafe writableAddress(of: count - 1).initializeMemory(as: UInt8.self, repeating: 0, count: stride)
    }

    /// Removes a record. The last one takes its index.
    mutating func remove(at index: Int) {
        if index != count - 1 {
            let target = unsafe writableAddress(of: index)
            unsafe target.copyMemory(from: address(of: count - 1), byteCount: stride)
        }
        count -= 1
        if count.isMultiple(of: chunkLength) { removeLastChunk() }
    }

    /// - Parameter record: must not be lent from these records.
    mutating func set(_ index: Int, to record: Bytes) {
        precondition(record.count == stride, "the record has another size")
        unsafe record.copy(to: writableAddress(of: index))
    }

    /// Changes the four bytes at `offset` of a record.
    mutating func set(_ index: Int, at offset: Int, to number: UInt32) {
        precondition(offset >= 0 && offset <= stride - 4, "the number is out of bounds")
        unsafe writableAddress(of: index).storeBytes(of: number.littleEndian, toByteOffset: offset, as: UInt32.self)
    }

    /// Frees about `budget` chunks from the end. Returns whether none is left.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, !chunks.isEmpty {
            removeLastChunk()
            count = chunks.count * chunkLength
            budget -= 16
        }
        return chunks.isEmpty
    }

    @inline(__always)
    private func address(of index: Int) -> UnsafeMutableRawPointer {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "the index is out of bounds")
        let chunk = Int(truncatingIfNeeded: UInt64(truncatingIfNeeded: index).multipliedFullWidth(by: reciprocal).high)
        return unsafe bases[chunk] + (index &- chunk &* chunkLength) &* stride
    }

    private mutating func writableAddress(of index: Int) -> UnsafeMutableRawPointer {
        let chunk = index / chunkLength
        if !isKnownUniquelyReferenced(&chunks[chunk]) { replace(chunk, byteCount: chunks[chunk].byteCount) }
        return unsafe address(of: index)
    }

    private mutating func replace(_ chunk: Int, byteCount: Int) {
        chunks[chunk] = Chunk(byteCount: byteCount, copying: chunks[chunk])
        unsafe bases[chunk] = chunks[chunk].base
    }

    private mutating func removeLastChunk() {
        chunks.removeLast()
        unsafe bases.removeLast()
    }
}
