// A node with its distance from a query, and the queues in which a search keeps such nodes.

internal import ApusProtocol

/// Neighbors are ordered by distance, and then by node, so that every server gets the same order.
struct Neighbor: Comparable, HeapElement {
    /// The distance in the upper half, in a form whose bits have the order of its value.
    private let bits: UInt64

    static let farthest = Neighbor(bits: .max)

    private init(bits: UInt64) { self.bits = bits }

    @inline(__always)
    init(_ node: Int, _ distance: Float) {
        let ordered = distance.sign == .minus ? ~distance.bitPattern : distance.bitPattern | 1 << 31
        bits = UInt64(ordered) << 32 | UInt64(truncatingIfNeeded: node)
    }

    var node: Int { Int(truncatingIfNeeded: bits & 0xFFFF_FFFF) }
    var distance: Float {
        let ordered = UInt32(truncatingIfNeeded: bits >> 32)
        return Float(bitPattern: ordered >> 31 == 1 ? ordered ^ 1 << 31 : ~ordered)
    }

    static func < (left: Neighbor, right: Neighbor) -> Bool { left.bits < right.bits }

    func precedes(_ other: Neighbor) -> Bool { self < other }
}

/// The nodes that a search has yet to expand. The nearest comes first.
typealias Frontier = Heap<Neighbor>

extension Frontier {
    init(_ start: Neighbor) {
        self.init(capacity: 512)
        insert(start)
    }
}

/// Keeps the nearest of the nodes that it is offered.
struct Nearest {
    private struct FarthestFirst: HeapElement {
        let neighbor: Neighbor

        func precedes(_ other: Self) -> Bool { other.neighbor < neighbor }
    }

    private var heap: Heap<FarthestFirst>
    private let limit: Int
    /// A node must be nearer than this to be kept.
    private(set) var bound = Neighbor.farthest

    init(limit: Int) { (self.limit, heap) = (limit, Heap(capacity: min(limit, 512))) }

    var sorted: [Neighbor] { heap.elements.map(\.neighbor).sorted() }

    @inline(__always)
    mutating func offer(_ neighbor: Neighbor) {
        guard neighbor < bound else { return }
        let element = FarthestFirst(neighbor: neighbor)
        if heap.count == limit { heap.replaceFirst(by: element) } else { heap.insert(element) }
        if heap.count == limit, let farthest = heap.first { bound = farthest.neighbor }
    }
}
