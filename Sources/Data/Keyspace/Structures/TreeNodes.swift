// The nodes of an ordered tree: leaves with elements, and inner nodes with children.
//
//     leaf     offset 0: the number of elements; 8, 16: the previous and the next leaf; 24: the elements
//     inner    offset 0: the number of children; 8: for each child, the number of elements below it; then the children;
//              then for each child, the separator of its first element
//
// The counts are side by side, and so are the separators. So a search reads only a few cache lines.

/// A leaf.
///
/// Memory: owned by its tree, which frees it.
@safe
struct TreeLeaf<Content: TreeContent>: Equatable {
    typealias Element = Content.Element

    /// All leaves have the same size class.
    static var byteCount: Int { 512 }
    private static var headerByteCount: Int { 24 }
    /// The maximum number of elements. `load` may read eight bytes of every element, even if it is the last one and has
    /// fewer.
    static var capacity: Int {
        let width = Content.elementByteCount
        return (byteCount - headerByteCount - max(0, 8 - width)) / width
    }

    let base: UnsafeMutableRawPointer

    @inline(__always)
    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    init(memory: Memory) {
        unsafe base = memory.allocate(Self.byteCount)
        unsafe base.initializeMemory(as: UInt8.self, repeating: 0, count: Self.headerByteCount)
    }

    func free(to memory: Memory) { unsafe memory.free(base, byteCount: Self.byteCount) }

    static func == (one: Self, other: Self) -> Bool { unsafe one.base == other.base }

    var count: Int {
        @inline(__always) get { unsafe base.load(as: Int.self) }
        nonmutating set {
            assert(newValue >= 0 && newValue <= Self.capacity)
            unsafe base.storeBytes(of: newValue, as: Int.self)
        }
    }

    var previous: Self? {
        get { unsafe link(at: 8) }
        nonmutating set {
            unsafe base.storeBytes(of: newValue?.base, toByteOffset: 8, as: UnsafeMutableRawPointer?.self)
        }
    }

    var next: Self? {
        get { unsafe link(at: 16) }
        nonmutating set {
            unsafe base.storeBytes(of: newValue?.base, toByteOffset: 16, as: UnsafeMutableRawPointer?.self)
        }
    }

    @unsafe
    private func link(at offset: Int) -> Self? {
        guard let other = unsafe base.load(fromByteOffset: offset, as: UnsafeMutableRawPointer?.self) else {
            return nil
        }
        return unsafe Self(base: other)
    }

    /// The address of the element at `index`, or of the end if `index` is `count`.
    @unsafe @inline(__always)
    private func place(_ index: Int) -> UnsafeMutableRawPointer {
        unsafe base + (Self.headerByteCount + index * Content.elementByteCount)
    }

    subscript(index: Int) -> Element {
        @inline(__always) get {
            assert(index >= 0 && index < count)
            return unsafe Content.load(from: place(index))
        }
        nonmutating set {
            assert(index >= 0 && index < count)
            unsafe Content.store(newValue, at: place(index))
        }
    }

    /// Copies elements to `index` of `other`, which may be this leaf.
    private func copy(_ range: Range<Int>, to index: Int, of other: Self) {
        assert(index >= 0 && index + range.count <= Self.capacity)
        unsafe other.place(index).copyMemory(
            from: place(range.lowerBound),
            byteCount: range.count * Content.elementByteCount
        )
    }

    /// The index of the first element after `bound`, or the end.
    @inline(__always)
    func index(for bound: some TreeBound<Content>) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low &+ high) >> 1
            if bound.isAfter(self[middle]) { low = middle &+ 1 } else { high = middle }
        }
        return low
    }

    /// Inserts `element` before the one at `index`. The leaf must not be full.
    func insert(_ element: Element, at index: Int) {
        let count = count
        assert(index >= 0 && index <= count && count < Self.capacity)
        copy(index..<count, to: index + 1, of: self)
        self.count = count + 1
        self[index] = element
    }

    func remove(_ range: Range<Int>) {
        let count = count
        assert(range.lowerBound >= 0 && range.upperBound <= count)
        copy(range.upperBound..<count, to: range.lowerBound, of: self)
        self.count = count - range.count
    }

    /// Moves the elements from `index` on to the front of `other`, which must have enough free capacity.
    func moveEnd(from index: Int, toFrontOf other: Self) {
        let (moved, present) = (count - index, other.count)
        assert(moved >= 0 && moved + present <= Self.capacity)
        other.copy(0..<present, to: moved, of: other)
        copy(index..<count, to: 0, of: other)
        other.count = present + moved
        count = index
    }

    /// Moves the first `moved` elements to the end of `other`, which must have enough free capacity.
    func moveFront(_ moved: Int, toEndOf other: Self) {
        let present = other.count
        assert(moved <= count && moved + present <= Self.capacity)
        copy(0..<moved, to: present, of: other)
        other.count = present + moved
        remove(0..<moved)
    }
}

/// An inner node.
///
/// Memory: owned by its tree, which frees it.
@safe
struct TreeInner<Content: TreeContent> {
    typealias Separator = Content.Separator

    static var byteCount: Int { 2048 }
    static var capacity: Int { (byteCount - 8) / (16 + MemoryLayout<Separator>.stride) }

    let base: UnsafeMutableRawPointer

    @inline(__always)
    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    init(memory: Memory) {
        unsafe base = memory.allocate(Self.byteCount)
        unsafe base.storeBytes(of: 0, as: Int.self)
    }

    func free(to memory: Memory) { unsafe memory.free(base, byteCount: Self.byteCount) }

    /// The number of children.
    private(set) var count: Int {
        @inline(__always) get { unsafe base.load(as: Int.self) }
        nonmutating set {
            assert(newValue >= 0 && newValue <= Self.capacity)
            unsafe base.storeBytes(of: newValue, as: Int.self)
        }
    }

    private var counts: UnsafeMutablePointer<Int> {
        @inline(__always) get { unsafe (base + 8).assumingMemoryBound(to: Int.self) }
    }
    private var children: UnsafeMutablePointer<UnsafeMutableRawPointer> {
        @inline(__always) get {
            unsafe (base + 8 + 8 * Self.capacity).assumingMemoryBound(to: UnsafeMutableRawPointer.self)
        }
    }
    private var separators: UnsafeMutablePointer<Separator> {
        @inline(__always) get { unsafe (base + 8 + 16 * Self.capacity).assumingMemoryBound(to: Separator.self) }
    }

    @inline(__always)
    func child(_ index: Int) -> UnsafeMutableRawPointer {
        assert(index >= 0 && index < count)
        return unsafe children[index]
    }

    func setChild(_ child: UnsafeMutableRawPointer, at index: Int) {
        assert(index >= 0 && index < count)
        unsafe children[index] = child
    }

    /// The number of elements below the child at `index`.
    func elementCount(at index: Int) -> Int {
        assert(index >= 0 && index < count)
        return unsafe counts[index]
    }

    /// The number of elements below the children before `index`.
    @inline(__always)
    func elementCount(before index: Int) -> Int {
        assert(index >= 0 && index <= count)
        var sum = 0
        for position in 0..<index { unsafe sum &+= counts[position] }
        return sum
    }

    /// The number of elements below all children.
    var elementCount: Int { elementCount(before: count) }

    func addElements(_ change: Int, at index: Int) {
        assert(index >= 0 && index < count)
        unsafe counts[index] += change
    }

    func separator(_ index: Int) -> Separator {
        assert(index >= 0 && index < count)
        return unsafe separators[index]
    }

    func setSeparator(_ separator: Separator, at index: Int) {
        assert(index >= 0 && index < count)
        unsafe separators[index] = separator
    }

    /// The index of the child that `bound` leads to: the last one whose first element is before `bound`, or the first
    /// child.
    @inline(__always)
    func index(for bound: some TreeBound<Content>) -> Int {
        var (low, high) = (1, count)
        while low < high {
            let middle = (low &+ high) >> 1
            if unsafe bound.isAfter(separators[middle]) { low = middle &+ 1 } else { high = middle }
        }
        return low &- 1
    }

    /// The index of the child that contains the element with the number `rest`. `rest` becomes its number in that
    /// child. A number beyond the end leads to the last child.
    @inline(__always)
    func index(ofElement rest: inout Int) -> Int {
        var index = 0
        while unsafe index < count - 1 && rest >= counts[index] {
            unsafe rest -= counts[index]
            index += 1
        }
        return index
    }

    /// Inserts a child before the one at `index`. The node must not be full.
    func insert(_ child: UnsafeMutableRawPointer, elementCount: Int, separator: Separator, at index: Int) {
        let count = count
        assert(index >= 0 && index <= count && count < Self.capacity)
        unsafe (counts + index + 1).update(from: counts + index, count: count - index)
        unsafe (children + index + 1).update(from: children + index, count: count - index)
        unsafe (separators + index + 1).update(from: separators + index, count: count - index)
        unsafe counts[index] = elementCount
        unsafe children[index] = child
        unsafe separators[index] = separator
        self.count = count + 1
    }

    func remove(_ index: Int) {
        let count = count
        assert(index >= 0 && index < count)
        let rest = count - index - 1
        unsafe (counts + index).update(from: counts + index + 1, count: rest)
        unsafe (children + index).update(from: children + index + 1, count: rest)
        unsafe (separators + index).update(from: separators + index + 1, count: rest)
        self.count = count - 1
    }

    /// Moves the children from `index` on to the end of `other`, which must have enough free capacity.
    func moveEnd(from index: Int, toEndOf other: Self) {
        let (moved, present) = (count - index, other.count)
        assert(moved >= 0 && moved + present <= Self.capacity)
        unsafe (other.counts + present).update(from: counts + index, count: moved)
        unsafe (other.children + present).update(from: children + index, count: moved)
        unsafe (other.separators + present).update(from: separators + index, count: moved)
        other.count = present + moved
        count = index
    }
}
