// Regions: the memory that a partition gets from the kernel for small blocks. A region has two megabytes and is cut
// into chunks.
//
// Huge pages make lookups among millions of keys faster, because address translation takes less time. They suit this
// server because it does not fork for snapshots: after a fork, the kernel may copy two megabytes when one byte changes.
// But if the kernel has no free huge page, it may first compact memory, which stalls the partition. So huge pages are
// only used on request.

/// Two megabytes, aligned to two megabytes, cut into chunks of one size.
///
/// Invariant: a chunk is either in use or in `free`. `touched` contains the free chunks whose pages may be resident,
/// except for those that wait for another chunk of their page.
@safe
private struct Region {
    static let byteCount = Pages.hugeByteCount

    let base: UnsafeMutableRawPointer
    let chunkSize: ChunkSize
    var free: ChunkSet
    var touched = ChunkSet()
    /// The index of this region in the list of regions with free chunks of this size.
    var place = 0

    init(_ size: ChunkSize, before neighbour: UnsafeMutableRawPointer?, huge: Bool) {
        unsafe base = Pages.map(Self.byteCount, alignment: Self.byteCount, before: neighbour)
        if huge { unsafe Pages.makeHuge(base, Self.byteCount) }
        chunkSize = size
        free = ChunkSet(first: Self.byteCount >> size.shift)
    }

    var isUnused: Bool { free.count == Self.byteCount >> chunkSize.shift }
    var touchedBytes: Int { touched.count << chunkSize.shift }

    subscript(index: Int) -> UnsafeMutableRawPointer { unsafe base + index << chunkSize.shift }

    func index(of chunk: UnsafeMutableRawPointer) -> Int { unsafe (chunk - base) >> chunkSize.shift }

    /// Returns the pages of some adjacent free chunks to the kernel: about 32 KiB, which takes 10 µs.
    mutating func releasePiece() {
        guard let first = touched.first else { return }
        let piece = piece(with: first)
        for index in piece { touched.remove(index) }
        // A page with several chunks goes back after the last of them is freed.
        guard piece.allSatisfy(free.contains) else { return }
        unsafe Pages.release(self[piece.lowerBound], piece.count << chunkSize.shift)
    }

    /// Returns chunks that fill whole pages, and include the touched chunk `index`.
    private func piece(with index: Int) -> Range<Int> {
        let perPage = Pages.byteCount >> chunkSize.shift
        if perPage > 1 {
            let start = index - index % perPage
            return start..<start + perPage
        }
        let limit = min(Self.byteCount >> chunkSize.shift, index + max(1, (32 << 10) >> chunkSize.shift))
        return (index..<limit).prefix(while: touched.contains)
    }

    func unmap() { unsafe Pages.unmap(base, Self.byteCount) }
}

/// A set of chunks of one region, which has at most 128.
struct ChunkSet {
    private var words: SIMD2<UInt64> = .zero

    init() {}

    /// The chunks 0 ..< `count`.
    init(first count: Int) {
        words[0] = UInt64.max >> UInt64(max(0, 64 - count))
        words[1] = count <= 64 ? 0 : UInt64.max >> UInt64(128 - count)
    }

    var count: Int { words[0].nonzeroBitCount + words[1].nonzeroBitCount }
    var isEmpty: Bool { words == .zero }
    var first: Int? {
        if words[0] != 0 { return words[0].trailingZeroBitCount }
        return words[1] == 0 ? nil : 64 + words[1].trailingZeroBitCount
    }

    func contains(_ index: Int) -> Bool { words[index >> 6] >> UInt64(index & 63) & 1 != 0 }
    mutating func insert(_ index: Int) { words[index >> 6] |= 1 << UInt64(index & 63) }
    mutating func remove(_ index: Int) { words[index >> 6] &= ~(1 << UInt64(index & 63)) }
}

/// The regions of one partition.
///
/// Memory: owns its regions. `dispose` unmaps those without chunks in use. Thread: the one that has locked the
/// partition.
@safe
struct RegionPool {
    /// The regions by number. An element is nil if no region has this number. Numbers are reused.
    private var regions: [Region?] = []
    private var unusedNumbers: [Int] = []
    /// The numbers of the regions with free chunks, by chunk size.
    private var withRoom = [[Int]](repeating: [], count: ChunkSize.allCases.count)
    /// The address of the region that was created last. It may be unmapped by now.
    private var newest: UnsafeMutableRawPointer?
    /// The number of bytes in chunks in use.
    private(set) var chunkBytes = 0
    /// The number of bytes in free chunks whose pages may be resident.
    private(set) var touchedBytes = 0
    /// The part of `touchedBytes` that no request has needed in the present period, and the part that none has needed
    /// since the last period began.
    private var idleBytes = (present: 0, longer: 0)
    /// The number of the region at which `releasePages` continues.
    private var nextRegionToRelease = 0

    /// Whether to ask the kernel for huge pages.
    let hugePages: Bool
    /// If `hugePages` is true, new regions ask for huge pages once this many bytes are in use.
    private static let hugeFrom = 64 << 20
    /// `releasePages` with `keepsSome` keeps at least so many bytes of free chunks, unless they are idle.
    private let leastKept: Int

    init(hugePages: Bool, leastKept: Int) { (self.hugePages, self.leastKept) = (hugePages, leastKept) }

    /// Allocates a chunk and returns it with the number of its region. Its pages may hold old data.
    mutating func takeChunk(_ size: ChunkSize) -> (base: UnsafeMutableRawPointer, region: Int) {
        let number = withRoom[size.rawValue].last ?? makeRegion(size)
        guard var region = regions[number], let index = region.touched.first ?? region.free.first else {
            preconditionFailure("a full region is listed as having free chunks")
        }
        region.free.remove(index)
        if region.touched.contains(index) { touchedBytes -= size.byteCount }
        idleBytes = (min(idleBytes.present, touchedBytes), min(idleBytes.longer, touchedBytes))
        region.touched.remove(index)
        regions[number] = region
        if region.free.isEmpty { unlist(number) }
        chunkBytes += size.byteCount
        return unsafe (region[index], number)
    }

    mutating func giveBack(_ chunk: UnsafeMutableRawPointer, ofRegion number: Int) {
        guard var region = regions[number] else { preconditionFailure("the chunk belongs to no region") }
        let index = unsafe region.index(of: chunk)
        assert(!region.free.contains(index))
        let wasFull = region.free.isEmpty
        region.free.insert(index)
        region.touched.insert(index)
        regions[number] = region
        if wasFull { list(number) }
        chunkBytes -= region.chunkSize.byteCount
        touchedBytes += region.chunkSize.byteCount
    }

    /// All region numbers are lower than this.
    var numberLimit: Int { regions.count }

    /// The chunks of a region that are in use. The result is empty if the region does not exist.
    func chunksInUse(ofRegion number: Int) -> [Chunk] {
        guard let region = regions[number] else { return [] }
        let indices = 0..<(Region.byteCount >> region.chunkSize.shift)
        return indices.filter { !region.free.contains($0) }.map { unsafe Chunk(at: region[$0]) }
    }

    /// Returns pages of free chunks to the kernel if more are free than will probably be needed soon.
    ///
    /// - Parameter limit: the maximum number of pieces of about 32 KiB.
    /// - Parameter keepsSome: whether to keep some free pages for later requests.
    /// - Returns: whether there are more pages to release.
    mutating func releasePages(atMost limit: Int, keepsSome: Bool) -> Bool {
        let kept = keepsSome ? min(max(leastKept, chunkBytes / 8), touchedBytes - idleBytes.longer) : 0
        var left = limit
        while touchedBytes > kept, left > 0 {
            if regions[nextRegionToRelease]?.touched.isEmpty == false {
                releasePiece(ofRegion: nextRegionToRelease)
                left -= 1
            } else {
                nextRegionToRelease = (nextRegionToRelease + 1) % regions.count
            }
        }
        return touchedBytes > kept
    }

    /// Begins the next period. Huge pages stay whole, so their chunks never count as idle.
    mutating func endPeriod() {
        guard !hugePages, !regions.isEmpty else { return }
        idleBytes = (touchedBytes, idleBytes.present)
        // The counts do not say which chunks are idle. Staying in a region could release its busy ones again and again.
        nextRegionToRelease = (nextRegionToRelease + 1) % regions.count
    }

    /// Also unmaps the region if nothing is left in it.
    private mutating func releasePiece(ofRegion number: Int) {
        guard var region = regions[number] else { preconditionFailure("the region does not exist") }
        let before = region.touchedBytes
        // A huge page is freed quickly, but splitting it is slow.
        if hugePages, region.isUnused { region.touched = ChunkSet() } else { region.releasePiece() }
        let released = before - region.touchedBytes
        touchedBytes -= released
        idleBytes = (max(0, idleBytes.present - released), max(0, idleBytes.longer - released))
        regions[number] = region
        guard region.isUnused, region.touched.isEmpty else { return }
        unlist(number)
        region.unmap()
        regions[number] = nil
        unusedNumbers.append(number)
    }

    func dispose() {
        for region in regions { if let region, region.isUnused { region.unmap() } }
    }

    // MARK: Regions

    private mutating func makeRegion(_ size: ChunkSize) -> Int {
        let region = unsafe Region(size, before: newest, huge: hugePages && chunkBytes >= Self.hugeFrom)
        unsafe newest = region.base
        let number: Int
        if let unused = unusedNumbers.popLast() {
            number = unused
            regions[number] = region
        } else {
            number = regions.count
            regions.append(region)
        }
        list(number)
        return number
    }

    private mutating func list(_ number: Int) {
        guard let kind = regions[number]?.chunkSize.rawValue else { preconditionFailure("the region does not exist") }
        regions[number]?.place = withRoom[kind].count
        withRoom[kind].append(number)
    }

    private mutating func unlist(_ number: Int) {
        guard let region = regions[number] else { preconditionFailure("the region does not exist") }
        let last = withRoom[region.chunkSize.rawValue].removeLast()
        guard last != number else { return }
        withRoom[region.chunkSize.rawValue][region.place] = last
        regions[last]?.place = region.place
    }
}
