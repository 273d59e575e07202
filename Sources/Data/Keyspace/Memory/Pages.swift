// Maps and unmaps pages of memory.

internal import Glibc

package enum Pages {
    /// The size of the smallest page on any supported machine.
    static let leastByteCount = 4096

    /// The size of the largest one, which some kernels for arm64 have.
    package static let greatestByteCount = 64 << 10

    /// The size of a page on this machine.
    static var byteCount: Int { Int(getpagesize()) }

    /// The size of a huge page.
    static let hugeByteCount = 2 << 20

    /// An array of at least this size asks for huge pages, if they are enabled.
    static let hugeFrom = 8 << 20

    /// Rounds up to whole pages of this machine.
    static func roundedUp(_ byteCount: Int) -> Int { (byteCount + Self.byteCount - 1) & -Self.byteCount }

    /// Maps zeroed pages. They use no memory until they are touched.
    ///
    /// - Parameter preferredAddress: the preferred address. The kernel uses another one if this range is not free.
    @unsafe
    static func map(_ byteCount: Int, at preferredAddress: UnsafeMutableRawPointer? = nil) -> UnsafeMutableRawPointer {
        let pages = unsafe mmap(preferredAddress, byteCount, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
        guard let pages = unsafe pages, unsafe pages != MAP_FAILED else { preconditionFailure("out of memory") }
        return unsafe pages
    }

    /// Maps zeroed pages at a multiple of `alignment`, a power of two.
    ///
    /// - Parameter neighbour: the address at which the new pages should end. The kernel can then merge them with the
    ///   pages there into one mapping. The number of mappings is limited.
    @unsafe
    static func map(
        _ byteCount: Int,
        alignment: Int,
        before neighbour: UnsafeMutableRawPointer? = nil
    ) -> UnsafeMutableRawPointer {
        if let neighbour = unsafe neighbour {
            let pages = unsafe map(byteCount, at: neighbour - byteCount)
            if Int(bitPattern: pages) & (alignment - 1) == 0 { return unsafe pages }
            unsafe unmap(pages, byteCount)
        }
        let pages = unsafe map(byteCount + alignment)
        let before = -Int(bitPattern: pages) & (alignment - 1)
        if before > 0 { unsafe unmap(pages, before) }
        unsafe unmap(pages + before + byteCount, alignment - before)
        return unsafe pages + before
    }

    @unsafe
    static func unmap(_ pages: UnsafeMutableRawPointer, _ byteCount: Int) {
        // The kernel refuses to divide a mapping at `vm.max_map_count`. Only the addresses stay in use then.
        if unsafe munmap(pages, byteCount) != 0 { unsafe release(pages, byteCount) }
    }

    /// Returns the pages to the kernel but keeps their addresses. The pages are zero when they are touched again.
    @unsafe
    static func release(_ pages: UnsafeMutableRawPointer, _ byteCount: Int) {
        unsafe madvise(pages, byteCount, MADV_DONTNEED)
    }

    /// Makes the pages of `count` bytes resident and writable. Kernels before Linux 5.14 refuse this, which only costs
    /// page faults later.
    @unsafe
    static func populate(_ start: UnsafeMutableRawPointer, count: Int = leastByteCount) {
        let before = Int(bitPattern: start) & (byteCount - 1)
        unsafe madvise(start - before, before + count, MADV_POPULATE_WRITE)
    }

    /// Asks for huge pages. The kernel uses small pages if it has no huge ones.
    @unsafe
    static func makeHuge(_ pages: UnsafeMutableRawPointer, _ byteCount: Int) {
        unsafe madvise(pages, byteCount, MADV_HUGEPAGE)
    }
}
