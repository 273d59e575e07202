// A priority queue.

public protocol HeapElement {
    /// Whether this element leaves the heap before `other`.
    func precedes(_ other: Self) -> Bool
    /// Tells the element its index, with which it can be removed without a search.
    func didMove(to index: Int)
}

extension HeapElement {
    @inlinable public func didMove(to index: Int) {}
}

/// A binary heap. Each change takes O(log *n*).
///
/// It is inlinable, because the inner loop of a vector search needs it specialized.
public struct Heap<Element: HeapElement> {
    @usableFromInline var storage: [Element] = []

    @inlinable public init(capacity: Int = 0) { storage.reserveCapacity(capacity) }

    /// The elements by their index, which is not their order.
    @inlinable public var elements: [Element] { storage }
    @inlinable public var count: Int { storage.count }
    @inlinable public var first: Element? { storage.first }

    @inlinable
    public mutating func insert(_ element: Element) {
        storage.append(element)
        siftUp(element, from: count &- 1)
    }

    @inlinable
    public mutating func popFirst() -> Element? {
        guard let first else { return nil }
        remove(at: 0)
        return first
    }

    /// Removes the first element, which must exist, and inserts `element`.
    @inlinable
    public mutating func replaceFirst(by element: Element) { siftDown(element, from: 0) }

    @inlinable
    public mutating func remove(at index: Int) {
        let last = storage.removeLast()
        guard index != count else { return }
        if index > 0, last.precedes(storage[(index &- 1) &>> 1]) {
            siftUp(last, from: index)
        } else {
            siftDown(last, from: index)
        }
    }

    /// Fills the gap at `start` with its ancestors, until `element` fits.
    @inlinable
    mutating func siftUp(_ element: Element, from start: Int) {
        var gap = start
        var heap = storage.mutableSpan
        while gap > 0, case let parent = (gap &- 1) &>> 1, element.precedes(heap[parent]) {
            heap[parent].didMove(to: gap)
            heap[gap] = heap[parent]
            gap = parent
        }
        element.didMove(to: gap)
        heap[gap] = element
    }

    /// Fills the gap at `start` with its descendants, until `element` fits.
    @inlinable
    mutating func siftDown(_ element: Element, from start: Int) {
        var gap = start
        var heap = storage.mutableSpan
        while case let left = 2 &* gap &+ 1, left < heap.count {
            // The child is chosen without a branch, which the processor could not predict.
            let right = min(left &+ 1, heap.count &- 1)
            let child = left &+ (heap[right].precedes(heap[left]) ? 1 : 0)
            guard heap[child].precedes(element) else { break }
            heap[child].didMove(to: gap)
            heap[gap] = heap[child]
            gap = child
        }
        element.didMove(to: gap)
        heap[gap] = element
    }
}
