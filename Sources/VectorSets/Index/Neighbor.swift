// A node with its distance from a query, and the queues in which a search keeps such nodes.

/// Neighbors are ordered by distance, and then by node, so that every server gets the same order.
struct Neighbor: Comparable {
    /// The bits of a float that is not negative have the order of its value.
    fileprivate let bits: UInt64

    static let farthest = Neighbor(bits: .max)

    fileprivate init(bits: UInt64) { self.bits = bits }

    @inline(__always)
    init(_ node: Int, _ distance: Float) { bits = UInt64(distance.bitPattern) << 32 | UInt64(truncatingIfNeeded: node) }

    var node: Int { Int(truncatingIfNeeded: bits & 0xFFFF_FFFF) }
    var distance: Float { Float(bitPattern: UInt32(truncatingIfNeeded: bits >> 32)) }

    static func < (left: Neighbor, right: Neighbor) -> Bool { left.bits < right.bits }
}

/// The nodes that a search has yet to expand. The nearest comes first.
struct Frontier {
    private var heap = Heap(capacity: 512)

    init(_ start: Neighbor) { insert(start) }

    var first: Neighbor? { heap.greatest.map { Neighbor(bits: ~$0) } }

    mutating func insert(_ neighbor: Neighbor) { heap.insert(~neighbor.bits) }

    mutating func popFirst() -> Neighbor? {
        defer { heap.removeGreatest() }
        return first
    }
}

/// Keeps the nearest of the nodes that it is offered.
struct Nearest {
    private var heap: Heap
    private let limit: Int
    /// A node must be nearer than this to be kept.
    private(set) var bound = Neighbor.farthest

    init(limit: Int) { (self.limit, heap) = (limit, Heap(capacity: min(limit, 512))) }

    var sorted: [Neighbor] { heap.numbers.sorted().map(Neighbor.init(bits:)) }

    @inline(__always)
    mutating func offer(_ neighbor: Neighbor) {
        guard neighbor < bound else { return }
        if heap.numbers.count == limit { heap.replaceGreatest(by: neighbor.bits) } else { heap.insert(neighbor.bits) }
        if heap.numbers.count == limit { bound = Neighbor(bits: heap.numbers[0]) }
    }
}

/// A binary heap with the greatest number at its root.
private struct Heap {
    private(set) var numbers: [UInt64] = []

    init(capacity: Int) { numbers.reserveCapacity(capacity) }

    var greatest: UInt64? { numbers.first }

    mutating func insert(_ number: UInt64) {
        var place = numbers.count
        numbers.append(number)
        var heap = numbers.mutableSpan
        while place > 0, case let parent = (place &- 1) &>> 1, heap[parent] < number {
            heap[place] = heap[parent]
            place = parent
        }
        heap[place] = number
    }

    mutating func removeGreatest() {
        if let last = numbers.popLast(), !numbers.isEmpty { replaceGreatest(by: last) }
    }

    mutating func replaceGreatest(by number: UInt64) {
        var place = 0
        var heap = numbers.mutableSpan
        while case let left = 2 &* place &+ 1, left < heap.count {
            let right = min(left &+ 1, heap.count &- 1)
            let child = left &+ (heap[right] > heap[left] ? 1 : 0)
            guard heap[child] > number else { break }
            heap[place] = heap[child]
            place = child
        }
        heap[place] = number
    }
}
