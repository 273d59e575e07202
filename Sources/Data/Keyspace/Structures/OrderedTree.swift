// A B+tree that counts its elements. They are found by comparison or by rank, and visited in both directions.
//
// Elements have a fixed size and are in leaves, which are linked. Above them are inner nodes (`TreeNodes.swift`).
// Sorted sets store pointers to their members in such a tree, and streams their blocks and pending entries. The
// comparison is known at compile time, so it can be inlined.

/// The kind of a tree's elements: their layout in leaves, and how inner nodes compare them.
protocol TreeContent {
    associatedtype Element: BitwiseCopyable
    /// An inner node stores this for the first element of each child, so that a comparison need not read the leaf.
    associatedtype Separator: BitwiseCopyable

    static func separator(of element: Element) -> Separator

    /// The size of an element in a leaf.
    static var elementByteCount: Int { get }
    /// - Parameter place: the address of the element. Eight bytes can be read there even if the element has fewer.
    @unsafe static func load(from place: UnsafeRawPointer) -> Element
    @unsafe static func store(_ element: Element, at place: UnsafeMutableRawPointer)
}

extension TreeContent {
    @inline(__always) static var elementByteCount: Int { MemoryLayout<Element>.stride }

    @unsafe @inline(__always)
    static func load(from place: UnsafeRawPointer) -> Element { unsafe place.loadUnaligned(as: Element.self) }

    @unsafe @inline(__always)
    static func store(_ element: Element, at place: UnsafeMutableRawPointer) {
        unsafe place.storeBytes(of: element, as: Element.self)
    }
}

/// A position between the elements of a tree. It is after the elements for which `isAfter` is true, and before all
/// others. If `isAfter` is true for an element, it must be true for all preceding elements.
protocol TreeBound<Content> {
    associatedtype Content: TreeContent

    func isAfter(_ element: Content.Element) -> Bool
    func isAfter(_ separator: Content.Separator) -> Bool
}

extension TreeContent where Separator: Comparable {
    typealias Bound = SeparatorBound<Self>
}

/// The position directly before or after the element with a separator, whether or not this element exists.
struct SeparatorBound<Content: TreeContent>: TreeBound where Content.Separator: Comparable {
    private let separator: Content.Separator
    private let isAfterEqual: Bool

    init(before separator: Content.Separator) { (self.separator, isAfterEqual) = (separator, false) }
    init(after separator: Content.Separator) { (self.separator, isAfterEqual) = (separator, true) }

    @inline(__always)
    func isAfter(_ element: Content.Element) -> Bool { isPassed(Content.separator(of: element)) }
    @inline(__always)
    func isAfter(_ separator: Content.Separator) -> Bool { isPassed(separator) }

    @inline(__always)
    private func isPassed(_ other: Content.Separator) -> Bool {
        isAfterEqual ? other <= separator : other < separator
    }
}

/// An ordered tree.
///
/// Memory: owns its nodes, but not what elements point to. The nodes come from the `Memory` that insertions and
/// removals receive. They must be freed before the tree is discarded. Invariant: see `checkInvariants`. Thread: that of
/// the keyspace.
@safe
struct OrderedTree<Content: TreeContent> {
    typealias Element = Content.Element
    typealias Leaf = TreeLeaf<Content>
    typealias Inner = TreeInner<Content>

    /// A leaf if `height` is 0, otherwise an inner node. Nil if the tree is empty.
    var root: UnsafeMutableRawPointer?
    /// The number of levels of inner nodes.
    var height = 0
    private(set) var count = 0
    var leafCount = 0
    var innerCount = 0

    /// The maximum number of levels. It is ample, because an inner node has dozens of children before it is split.
    static var greatestHeight: Int { 12 }

    var isEmpty: Bool { count == 0 }

    /// The bytes of partition memory that the nodes use.
    var usedBytes: Int {
        leafCount * SizeClass.byteCount(Leaf.byteCount) + innerCount * SizeClass.byteCount(Inner.byteCount)
    }

    /// The place of an element. It is valid until the next change of the tree.
    struct ElementPosition {
        var leaf: Leaf
        var index: Int

        var element: Element { leaf[index] }
    }

    // MARK: Finding

    /// The first element after `bound`.
    @inline(__always)
    func first(after bound: some TreeBound<Content>) -> ElementPosition? {
        guard var node = unsafe root else { return nil }
        for _ in 0..<height {
            let inner = unsafe Inner(base: node)
            unsafe node = inner.child(inner.index(for: bound))
        }
        let leaf = unsafe Leaf(base: node)
        let index = leaf.index(for: bound)
        if index < leaf.count { return ElementPosition(leaf: leaf, index: index) }
        return leaf.next.map { ElementPosition(leaf: $0, index: 0) }
    }

    /// The number of elements before `bound`.
    @inline(__always)
    func rank(of bound: some TreeBound<Content>) -> Int {
        guard var node = unsafe root else { return 0 }
        var rank = 0
        for _ in 0..<height {
            let inner = unsafe Inner(base: node)
            let index = inner.index(for: bound)
            rank += inner.elementCount(before: index)
            unsafe node = inner.child(index)
        }
        return rank + (unsafe Leaf(base: node).index(for: bound))
    }

    /// The element with `rank`, 0 ..< `count`.
    func place(atRank rank: Int) -> ElementPosition {
        precondition(rank >= 0 && rank < count, "the rank is beyond the end of the tree")
        var (node, rest) = unsafe (root.unsafelyUnwrapped, rank)
        for _ in 0..<height {
            let inner = unsafe Inner(base: node)
            let index = inner.index(ofElement: &rest)
            unsafe node = inner.child(index)
        }
        return ElementPosition(leaf: unsafe Leaf(base: node), index: rest)
    }

    subscript(rank: Int) -> Element { place(atRank: rank).element }

    func next(after place: ElementPosition) -> ElementPosition? {
        if place.index + 1 < place.leaf.count { return ElementPosition(leaf: place.leaf, index: place.index + 1) }
        return place.leaf.next.map { ElementPosition(leaf: $0, index: 0) }
    }

    func previous(before place: ElementPosition) -> ElementPosition? {
        if place.index > 0 { return ElementPosition(leaf: place.leaf, index: place.index - 1) }
        return place.leaf.previous.map { ElementPosition(leaf: $0, index: $0.count - 1) }
    }

    /// Visits the elements with the given ranks, in reverse order if `reversed`. `body` must not change the tree.
    @inline(__always)
    func forEach(in ranks: Range<Int>, reversed: Bool = false, _ body: (Element) -> Void) {
        visit(in: ranks, reversed: reversed) { element in
            body(element)
            return true
        }
    }

    /// Visits the elements with the given ranks until `body` returns false.
    @inline(__always)
    func visit(in ranks: Range<Int>, reversed: Bool = false, _ body: (Element) -> Bool) {
        guard !ranks.isEmpty else { return }
        var place = place(atRank: reversed ? ranks.upperBound - 1 : ranks.lowerBound)
        var left = ranks.count
        while true {
            guard body(place.element) else { return }
            left -= 1
            guard left > 0, let next = reversed ? previous(before: place) : next(after: place) else { return }
            place = next
        }
    }

    // MARK: Paths

    /// The nodes from the root to a place, each with the index of the next child. Level 0 is the leaf.
    @safe
    struct Path {
        var nodes = unsafe InlineArray<12, UnsafeMutableRawPointer?>(repeating: nil)
        var indices = InlineArray<12, Int>(repeating: 0)

        // These read through spans, because the subscript of an inline array would copy all of it.
        func inner(_ level: Int) -> Inner { unsafe Inner(base: nodes.span[level].unsafelyUnwrapped) }
        func childIndex(at level: Int) -> Int { indices.span[level] }

        var leaf: Leaf { unsafe Leaf(base: nodes[0].unsafelyUnwrapped) }
        /// The index in the leaf.
        var index: Int { indices[0] }
    }

    /// The path to the position of `bound`. Its index may be the end of its leaf. The tree must not be empty.
    @inline(__always)
    func path(to bound: some TreeBound<Content>) -> Path {
        var path = Path()
        var node = unsafe root.unsafelyUnwrapped
        var level = height
        while level > 0 {
            let inner = unsafe Inner(base: node)
            let index = inner.index(for: bound)
            unsafe path.nodes[level] = node
            path.indices[level] = index
            unsafe node = inner.child(index)
            level -= 1
        }
        unsafe path.nodes[0] = node
        path.indices[0] = unsafe Leaf(base: node).index(for: bound)
        return path
    }

    /// The path to the last element before `bound`, which must exist.
    ///
    /// There is no such function for the first element after a bound. If the bound is between two leaves, its path
    /// leads to the end of the left one.
    @inline(__always)
    func path(toLastBefore bound: some TreeBound<Content>) -> Path {
        var path = path(to: bound)
        path.indices[0] -= 1
        precondition(path.index >= 0, "the position is before the first element of the tree")
        return path
    }

    /// The path to the element with `rank`, or to the end of the last leaf if `rank` is `count`.
    func path(toRank rank: Int) -> Path {
        precondition(rank >= 0 && rank <= count && count > 0, "the rank is beyond the end of the tree")
        var path = Path()
        var (node, rest) = unsafe (root.unsafelyUnwrapped, rank)
        var level = height
        while level > 0 {
            let inner = unsafe Inner(base: node)
            let index = inner.index(ofElement: &rest)
            unsafe path.nodes[level] = node
            path.indices[level] = index
            unsafe node = inner.child(index)
            level -= 1
        }
        unsafe path.nodes[0] = node
        path.indices[0] = rest
        return path
    }

    mutating func noteCount(_ change: Int) { count += change }
}

// MARK: - Whole trees

extension OrderedTree {
    /// Frees all nodes, but not what elements point to.
    mutating func free(to memory: Memory) {
        var budget = Int.max
        _ = freeSlice(budget: &budget, memory: memory)
    }

    /// Frees nodes, the last ones first, until `budget` is spent. After the first call, the tree must not be used for
    /// anything else.
    ///
    /// - Parameter dispose: receives every element before its leaf is freed, and frees what the element points to.
    /// - Returns: whether the whole tree is freed.
    mutating func freeSlice(budget: inout Int, memory: Memory, _ dispose: ((Element) -> Void)? = nil) -> Bool {
        while let root = unsafe root {
            guard budget > 0 else { return false }
            if unsafe freeLastLeaf(below: root, level: height, &budget, memory, dispose) { self = OrderedTree() }
        }
        return true
    }

    /// Frees the last leaf, and the inner nodes that have no other child. Returns whether `node` was freed.
    private func freeLastLeaf(
        below node: UnsafeMutableRawPointer,
        level: Int,
        _ budget: inout Int,
        _ memory: Memory,
        _ dispose: ((Element) -> Void)?
    ) -> Bool {
        budget -= 1
        guard level > 0 else {
            let leaf = unsafe Leaf(base: node)
            if let dispose {
                for index in 0..<leaf.count { dispose(leaf[index]) }
                budget -= leaf.count
            }
            leaf.free(to: memory)
            return true
        }
        let inner = unsafe Inner(base: node)
        let last = inner.count - 1
        guard unsafe freeLastLeaf(below: inner.child(last), level: level - 1, &budget, memory, dispose) else {
            return false
        }
        inner.remove(last)
        guard inner.count == 0 else { return false }
        inner.free(to: memory)
        return true
    }

    /// Appends `element`, which must come after all others in the order of the tree.
    mutating func append(_ element: Element, memory: Memory) {
        guard !isEmpty else { return insertFirst(element, memory: memory) }
        insert(element, at: path(toRank: count), memory: memory)
    }
}

// MARK: - Invariants

extension OrderedTree {
    /// Stops the process if an invariant is violated.
    ///
    /// - Parameter isBefore: the order of the elements.
    /// - Complexity: O(*n*).
    func checkInvariants(_ isBefore: (Element, Element) -> Bool) {
        var check = Check()
        guard let root = unsafe root else {
            precondition(count == 0 && height == 0 && leafCount == 0 && innerCount == 0, "an empty tree has nodes")
            return
        }
        let total = unsafe self.check(root, level: height, &check, isBefore)
        precondition(total == count, "the number of elements of a tree is wrong")
        precondition(check.leaves == leafCount && check.inners == innerCount, "the number of nodes of a tree is wrong")
        precondition(check.lastLeaf.map { $0.next == nil } ?? false, "the last leaf is linked to another one")
    }

    private struct Check {
        var (leaves, inners) = (0, 0)
        var lastLeaf: Leaf?
        var last: Element?
    }

    private func check(
        _ node: UnsafeMutableRawPointer,
        level: Int,
        _ check: inout Check,
        _ isBefore: (Element, Element) -> Bool
    ) -> Int {
        guard level > 0 else { return self.check(unsafe Leaf(base: node), &check, isBefore) }
        let inner = unsafe Inner(base: node)
        check.inners += 1
        precondition(
            inner.count > 0 && inner.count <= Inner.capacity,
            "an inner node has too few or too many children"
        )
        precondition(level < height || inner.count > 1, "the root has only one child")
        var total = 0
        for index in 0..<inner.count {
            let counted = unsafe self.check(inner.child(index), level: level - 1, &check, isBefore)
            precondition(counted == inner.elementCount(at: index), "the number of elements of a child is wrong")
            let first = unsafe OrderedTree.firstElement(of: inner.child(index), level: level - 1)
            let (told, found) = (inner.separator(index), Content.separator(of: first))
            let isSame = unsafe withUnsafeBytes(of: told) { told in
                unsafe withUnsafeBytes(of: found) { unsafe told.elementsEqual($0) }
            }
            precondition(isSame, "a separator differs from the first element after it")
            total += counted
        }
        return total
    }

    private func check(_ leaf: Leaf, _ check: inout Check, _ isBefore: (Element, Element) -> Bool) -> Int {
        check.leaves += 1
        precondition(leaf.count > 0 && leaf.count <= Leaf.capacity, "a leaf has too few or too many elements")
        precondition(leaf.previous == check.lastLeaf, "a leaf is not linked to the one before it")
        precondition(check.lastLeaf.map { $0.next == leaf } ?? true, "a leaf is not linked to the one after it")
        for index in 0..<leaf.count {
            if let last = check.last { precondition(isBefore(last, leaf[index]), "a tree is not sorted") }
            check.last = leaf[index]
        }
        check.lastLeaf = leaf
        return leaf.count
    }

    static func firstElement(of node: UnsafeMutableRawPointer, level: Int) -> Element {
        var node = unsafe node
        for _ in 0..<level { unsafe node = Inner(base: node).child(0) }
        return unsafe Leaf(base: node)[0]
    }
}
