// A fixed number of bytes in pages, which copies share until they write. A page that was never written takes no memory.

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import CApusSystem

/// Memory: the pages are counted by references. Invariant: `bases[i]` is the address of `pages[i]`.
@safe
struct PagedBytes: @unchecked Sendable {
    @safe
    private final class Page: @unchecked Sendable {
        static let zeros = Page(byteCount: PagedBytes.pageByteCount)

        let base: UnsafeMutableRawPointer

        init(byteCount: Int) {
            unsafe base = .allocate(byteCount: byteCount, alignment: 16)
            unsafe base.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
        }

        init(copying bytes: Bytes) {
            unsafe base = .allocate(byteCount: bytes.count, alignment: 16)
            unsafe bytes.copy(to: base)
        }

        deinit { unsafe base.deallocate() }
    }

    /// The bits of an item are far apart, and each may cause the copy of a page. So pages are small.
    private static var pageShift: Int { 12 }
    private static var pieceByteCount: Int { 64 << 10 }
    static var pageByteCount: Int { 1 << pageShift }

    let count: Int
    private var pages: [Page]
    /// Reading through these addresses needs no reference counting.
    private var bases: [UnsafeMutableRawPointer]

    /// Creates zeros.
    init(count: Int) {
        let pageCount = (count + Self.pageByteCount - 1) >> Self.pageShift
        self.count = count
        pages = Array(repeating: .zeros, count: pageCount)
        unsafe bases = Array(repeating: Page.zeros.base, count: pageCount)
    }

    /// It counts the pages that were never written, so that writes need no further room.
    var usedBytes: Int {
        let rest = count & (Self.pageByteCount - 1)
        return count - rest + (rest == 0 ? 0 : allocatedBytes(for: rest)) + 48 * pages.count + 64
    }

    subscript(offset: Int) -> UInt8 {
        @inline(__always) get { unsafe address(of: offset, size: 1).load(as: UInt8.self) }
        @inline(__always) set { unsafe writableAddress(of: offset, size: 1).storeBytes(of: newValue, as: UInt8.self) }
    }

    /// The 32-bit numbers, in the byte order of the processor, which is little-endian wherever Apus runs.
    subscript(word index: Int) -> UInt32 {
        @inline(__always) get { unsafe address(of: 4 &* index, size: 4).load(as: UInt32.self) }
        @inline(__always) set {
            unsafe writableAddress(of: 4 &* index, size: 4).storeBytes(of: newValue, as: UInt32.self)
        }
    }

    @inline(__always) func prefetch(_ offset: Int) { unsafe apus_prefetch(address(of: offset, size: 1)) }

    func bytes(in range: Range<Int>) -> [UInt8] {
        var (bytes, offset) = ([UInt8](), range.lowerBound)
        bytes.reserveCapacity(range.count)
        while offset < range.upperBound {
            let length = min(range.upperBound - offset, Self.room(after: offset))
            bytes.append(unsafe Bytes(base: address(of: offset, size: length), count: length))
            offset += length
        }
        extendLifetime(pages)
        return bytes
    }

    func forEachPiece(_ body: (Bytes) -> Void) {
        for start in stride(from: 0, to: count, by: Self.pieceByteCount) {
            bytes(in: start..<min(count, start + Self.pieceByteCount)).withBytes(body)
        }
    }

    mutating func replace(at start: Int, with bytes: Bytes) {
        var done = 0
        while done < bytes.count {
            let piece = bytes[done..<min(bytes.count, done + Self.room(after: start + done))]
            let present = unsafe Bytes(base: address(of: start + done, size: piece.count), count: piece.count)
            if piece.order(present) != 0 { unsafe piece.copy(to: writableAddress(of: start + done, size: piece.count)) }
            done += piece.count
        }
    }

    /// Frees about `budget` blocks. Returns whether no page is left.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while budget > 0, pages.popLast() != nil { budget -= 1 }
        return pages.isEmpty
    }

    private static func room(after offset: Int) -> Int { pageByteCount - offset & (pageByteCount - 1) }

    /// The bytes must be in one page.
    @inline(__always)
    private func address(of offset: Int, size: Int) -> UnsafeMutableRawPointer {
        precondition(offset >= 0 && offset <= count &- size, "the offset is out of bounds")
        return unsafe bases[offset >> Self.pageShift] + offset & (Self.pageByteCount - 1)
    }

    @inline(__always)
    private mutating func writableAddress(of offset: Int, size: Int) -> UnsafeMutableRawPointer {
        if !isKnownUniquelyReferenced(&pages[offset >> Self.pageShift]) { copyPage(offset >> Self.pageShift) }
        return unsafe address(of: offset, size: size)
    }

    @inline(never)
    private mutating func copyPage(_ index: Int) {
        let byteCount = min(Self.pageByteCount, count - index << Self.pageShift)
        pages[index] = Page(copying: unsafe Bytes(base: bases[index], count: byteCount))
        unsafe bases[index] = pages[index].base
    }
}

extension PagedBytes {
    init(_ string: RDBLongString) throws(RDBError) {
        self.init(count: string.count)
        var offset = 0
        try string.forEachPiece { piece in
            replace(at: offset, with: piece)
            offset += piece.count
        }
    }

    /// Reads a string of a module, which must have `count` bytes.
    init(count: Double, from decoder: inout RDBDecoder) throws(RDBError) {
        let string = try decoder.readLongModuleString()
        guard Double(string.count) == count else { throw .brokenCollection(offset: decoder.offset) }
        try self.init(string)
    }

    /// Several pieces are not compressed, because that would need them in one block.
    func write(to encoder: inout RDBEncoder) {
        guard count > Self.pieceByteCount else { return forEachPiece { encoder.write(moduleString: $0) } }
        encoder.beginModuleString(byteCount: count)
        forEachPiece { encoder.write(raw: $0) }
    }
}
