// The written parts of the tier's file, and the choice of those that are compacted next.

/// Segments that share their pages. A compaction merges the remains of several blocks into one.
struct Block {
    let segments: [Segment]
    let extent: Extent
    /// Without the rest of the last page.
    let byteCount: Int

    var id: ObjectIdentifier { ObjectIdentifier(extent) }
    var space: Int { PageMap.space(for: byteCount) }
    var neededBytes: Int { segments.reduce(0) { $0 + $1.neededBytes } }
}

struct Blocks {
    /// A block that wastes at most one byte of so many is not compacted.
    static let wasteDivisor = 32

    private var all: [ObjectIdentifier: Block] = [:]
    /// The last wastes the greatest share of its pages.
    private var ranking: [ObjectIdentifier] = []
    private var usesOfRankingLeft = 0
    private var outliers: [ObjectIdentifier] = []
    /// The ticks for which a block is passed over after a failed read, so that the others get their turn.
    private var unreadable: [ObjectIdentifier: Int] = [:]
    private(set) var space = 0

    var hasUnreadable: Bool { !unreadable.isEmpty }
    var dead: [Block] { all.values.filter { $0.segments.allSatisfy { $0.neededBytes == 0 } } }

    mutating func add(_ block: Block) {
        all[block.id] = block
        space += block.space
    }

    mutating func remove(_ block: Block) {
        (all[block.id], unreadable[block.id]) = (nil, nil)
        space -= block.space
    }

    mutating func noteUnreadable(_ block: Block) { unreadable[block.id] = 10 }
    mutating func tick() { unreadable = unreadable.compactMapValues { $0 > 1 ? $0 - 1 : nil } }

    /// Returns a block with pages beyond `offset`.
    mutating func next(beyond offset: Int) -> Block? {
        if outliers.isEmpty {
            outliers = all.values.filter { $0.extent.endOffset > offset && unreadable[$0.id] == nil }.map(\.id)
        }
        while let id = outliers.popLast() { if let block = all[id] { return block } }
        return nil
    }

    /// Returns blocks whose merging frees a page at least. There are some whenever the waste of all readable blocks
    /// exceeds the tolerated share by a page.
    mutating func nextToMerge(into capacity: Int) -> [Block] {
        assert(capacity >= Self.wasteDivisor * PageMap.pageByteCount)
        usesOfRankingLeft -= 1
        if usesOfRankingLeft >= 0, case let group = takeGroup(capacity), !group.isEmpty { return group }
        let shares = all.values.map { (id: $0.id, needed: Double($0.neededBytes) / Double($0.space)) }
        let greatestShare = 1 - 1 / Double(Self.wasteDivisor)
        ranking = shares.filter { $0.needed < greatestShare && unreadable[$0.id] == nil }
            .sorted { $0.needed > $1.needed }.map { $0.id }
        usesOfRankingLeft = all.count / 32
        return takeGroup(capacity)
    }

    private mutating func takeGroup(_ capacity: Int) -> [Block] {
        var group: [Block] = []
        var (needed, space) = (0, 0)
        while let id = ranking.last {
            if let block = all[id] {
                let more = block.neededBytes
                // Writers may be waiting, so one step reads only a few blocks.
                if PageMap.space(for: needed) < space, needed + more > capacity || space > 4 * capacity { break }
                if more >= capacity { (group, needed, space) = ([], 0, 0) }
                group.append(block)
                (needed, space) = (needed + more, space + block.space)
            }
            ranking.removeLast()
        }
        return PageMap.space(for: needed) < space ? group : []
    }
}
