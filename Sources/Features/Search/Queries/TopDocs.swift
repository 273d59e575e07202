// The first hits of an order among those that it was offered. Hits with equal ranks are ordered by their keys.

internal import ApusProtocol

/// It is valid as long as the segments of its hits.
struct TopDocs {
    @safe
    private struct RankedHit: HeapElement {
        let rank: Double
        let hit: Selection.Hit
        /// Keys are far apart in memory, so they are read only for equal ranks.
        unowned(unsafe) let segment: Segment

        private var key: Bytes { unsafe segment.keys[hit.address.document] }

        /// The heap has the worst hit at its top.
        @inline(__always)
        func precedes(_ other: RankedHit) -> Bool {
            rank != other.rank ? rank > other.rank : other.key.precedes(key: key)
        }
    }

    let limit: Int
    private var heap: Heap<RankedHit>
    /// A hit with a greater rank cannot be among the first.
    private(set) var bound = Double.infinity

    init(limit: Int) {
        self.limit = limit
        heap = Heap(capacity: min(limit, 256))
    }

    var hits: [Selection.Hit] { heap.elements.sorted { $1.precedes($0) }.map(\.hit) }

    /// - Parameter rank: the least comes first.
    @inline(__always)
    mutating func offer(_ hit: Selection.Hit, rank: Double, in segment: Segment) {
        guard !(rank > bound) else { return }
        let ranked = RankedHit(rank: rank, hit: hit, segment: segment)
        if heap.count < limit || heap.first?.precedes(ranked) == true { admit(ranked) }
    }

    @inline(never)
    private mutating func admit(_ ranked: RankedHit) {
        if heap.count < limit { heap.insert(ranked) } else { heap.replaceFirst(by: ranked) }
        if heap.count == limit, let last = heap.first { bound = last.rank }
    }
}
