// Listpack operations for lists: changes at both ends, iteration in both directions, access by index, and search for
// equal elements.
//
// The listpack of a list keeps the bare form until it exceeds 256 bytes, because a search for the last element then
// costs almost nothing. A larger listpack, up to 64 KiB, has the marked form (`MarkedListpack`), which stores the
// offset of every 64th element.

public import ApusProtocol

/// A text that is searched for. Elements store the text of an integer as a number, so it is also compared as a number.
public struct SearchText {
    private let text: Bytes
    private let number: Int64?

    public init(_ text: Bytes) {
        self.text = text
        number = parseInteger(text)
    }

    @inline(__always)
    public func isEqual(to element: StringValue) -> Bool {
        switch element {
        case .integer(let element): element == number
        case .bytes(let element): element.isEqual(to: text)
        }
    }
}

// MARK: - Reading

extension Listpack {
    /// The first or last element. The listpack must not be empty.
    func element(at end: ListEnd) -> StringValue { self[offset(at: end)] }

    /// The element at `index`, which must exist.
    func element(atIndex index: Int) -> StringValue {
        guard let offset = offset(ofIndex: index) else { preconditionFailure("the index is out of bounds") }
        return self[offset]
    }

    private func offset(at end: ListEnd) -> Int {
        guard let offset = end == .head ? first : last else { preconditionFailure("the listpack is empty") }
        return offset
    }

    /// Visits the elements from `index` on, towards the end or backwards, until `body` returns false.
    ///
    /// - Returns: false if `body` returned false.
    @inline(__always)
    func visit(from index: Int, backwards: Bool, _ body: (StringValue) -> Bool) -> Bool {
        if backwards { return index >= count || visitBackwards(from: index, body) }
        guard var offset = offset(ofIndex: index) else { return true }
        let endOffset = endOffset
        while offset < endOffset {
            guard body(self[offset]) else { return false }
            offset = end(of: offset)
        }
        return true
    }

    /// Goes backwards from mark to mark. The elements between two marks are read forwards first, to record their
    /// offsets.
    @inline(__always)
    private func visitBackwards(from index: Int, _ body: (StringValue) -> Bool) -> Bool {
        var left = index + 1
        while left > 0 {
            let start = form == .marked ? marked.nearestMark(to: left - 1) : (index: 0, offset: Self.headerByteCount)
            guard visitBackwards(left - start.index, from: start.offset, { body(self[$0]) }) else { return false }
            left = start.index
        }
        return true
    }
}

// MARK: - Changing

extension Listpack {
    /// A bare listpack gets marks above this size, unless it is too large for them.
    private static let greatestUnmarkedByteCount = 256
    /// A marked listpack loses its marks at this size. The gap to `greatestUnmarkedByteCount` keeps the form from
    /// switching back and forth.
    private static let leastMarkedByteCount = 128

    /// Creates the listpack of a list with a copy of the elements of `other`.
    init(ofList other: Listpack, memory: Memory) {
        self = other.copy(in: .bare, to: memory)
        markIfLarge(memory)
    }

    /// Creates the listpack of a list from untrusted `bytes`; nil if they are no valid listpack.
    init?(loadingList bytes: Bytes, memory: Memory) {
        var outline = MarkedListpack.Outline()
        self.init(loading: bytes, memory: memory) { loader in
            // Local copies can stay in registers.
            var (local, collected) = (loader, MarkedListpack.Outline())
            while case let offset = local.position, local.next() != nil {
                collected.noteElement(from: offset, to: local.position)
            }
            loader = local
            outline = collected
            return true
        }
        if needsMarks() { self = MarkedListpack(marking: self, by: outline, memory: memory).pack }
    }

    private func needsMarks(with byteCount: Int = 0) -> Bool {
        form == .bare && self.byteCount + byteCount > Self.greatestUnmarkedByteCount && MarkedListpack.canMark(self)
    }

    private mutating func markIfLarge(with byteCount: Int = 0, _ memory: Memory) {
        guard needsMarks(with: byteCount) else { return }
        self = MarkedListpack(marking: self, by: MarkedListpack.Outline(of: self), memory: memory).pack
    }

    private mutating func unmarkIfSmall(_ memory: Memory) {
        if form == .marked, byteCount(in: .bare) <= Self.leastMarkedByteCount { self = marked.unmark(memory: memory) }
    }

    /// Removes the marks, calls `body`, and adds marks again if the new size calls for them.
    ///
    /// - Parameter body: receives the distance by which all elements have moved towards the head.
    private mutating func changeWithoutMarks(_ memory: Memory, _ body: (inout Listpack, _ shift: Int) -> Void) {
        let shift = firstOffset - Self.headerByteCount
        if form == .marked { self = marked.unmark(memory: memory) }
        body(&self, shift)
        markIfLarge(memory)
    }

    /// - Parameter element: its bytes must not belong to this listpack.
    mutating func push(_ element: ListpackElement, at end: ListEnd, memory: Memory) {
        markIfLarge(with: element.byteCount(in: .bare), memory)
        switch (form, end) {
        case (.marked, .head): marked.prepend(element, memory: memory)
        case (.marked, .tail): marked.append(element, memory: memory)
        case (_, .head): insert(element, at: Self.headerByteCount, memory: memory)
        case (_, .tail): insert(element, at: endOffset, memory: memory)
        }
    }

    /// Lends the first or last element to `body`, and then removes it. The listpack must not be empty.
    @inline(__always)
    mutating func pop(at end: ListEnd, memory: Memory, _ body: (StringValue) -> Void) {
        let offset = offset(at: end)
        body(self[offset])
        switch (form, end) {
        case (.marked, .head): marked.removeFirst(1, upTo: contentEnd(of: offset), memory: memory)
        case (.marked, .tail): marked.removeLast(1, from: offset, memory: memory)
        default: remove(at: offset, memory: memory)
        }
        unmarkIfSmall(memory)
    }

    /// Inserts `element` before the one at `index`, or at the end.
    mutating func insert(_ element: ListpackElement, beforeIndex index: Int, memory: Memory) {
        guard index > 0 else { return push(element, at: .head, memory: memory) }
        guard let offset = offset(ofIndex: index) else { return push(element, at: .tail, memory: memory) }
        markIfLarge(with: element.byteCount(in: .bare), memory)
        if form == .marked {
            marked.insert(element, at: self.offset(ofIndex: index) ?? offset, memory: memory)
        } else {
            insert(element, at: offset, memory: memory)
        }
    }

    /// Replaces the element at `offset` by `element`.
    mutating func exchange(at offset: Int, with element: ListpackElement, memory: Memory) {
        if form == .marked, byteCount + element.byteCount(in: .bare) < MarkedListpack.greatestFullByteCount {
            marked.replace(at: offset, with: element, memory: memory)
            unmarkIfSmall(memory)
        } else {
            changeWithoutMarks(memory) { $0.replace(at: offset - $1, with: element, memory: memory) }
        }
    }

    /// Removes the elements with the indices in `range`, which must be in bounds.
    mutating func removeElements(_ range: Range<Int>, memory: Memory) {
        guard !range.isEmpty, let start = offset(ofIndex: range.lowerBound) else { return }
        let isToEnd = range.upperBound == count
        let end = isToEnd ? endOffset : offset(ofIndex: range.upperBound) ?? endOffset
        if form == .marked, range.lowerBound == 0 {
            marked.removeFirst(range.count, upTo: end, memory: memory)
        } else if form == .marked, isToEnd {
            marked.removeLast(range.count, from: start, memory: memory)
        } else {
            changeWithoutMarks(memory) { pack, shift in
                pack.remove(start - shift..<end - shift, elements: range.count, memory: memory)
            }
        }
        unmarkIfSmall(memory)
    }

    /// Removes the elements from `index` on and returns them as another listpack. There must be an element at `index`.
    mutating func split(at index: Int, memory: Memory) -> Listpack {
        guard let offset = offset(ofIndex: index) else { preconditionFailure("the index is out of bounds") }
        let range = index..<count
        var tail = Listpack(.bare, memory: memory)
        tail.append(offset..<endOffset, of: self, elements: range.count, memory: memory)
        tail.markIfLarge(memory)
        removeElements(range, memory: memory)
        return tail
    }

    /// Appends the elements of `other`.
    mutating func append(elementsOf other: Listpack, memory: Memory) {
        changeWithoutMarks(memory) { pack, _ in
            pack.append(other.firstOffset..<other.endOffset, of: other, elements: other.count, memory: memory)
        }
    }

    /// Removes up to `most` elements that are equal to `sought`, starting at the first or the last one. Returns their
    /// number.
    mutating func remove(_ sought: SearchText, atMost most: Int, backwards: Bool, memory: Memory) -> Int {
        // Offsets are relative to the first element, because a removal may shift the elements within the block.
        var found: [Int] = []
        var offset = first
        while let here = offset, backwards || found.count < most {
            if sought.isEqual(to: self[here]) { found.append(here - firstOffset) }
            offset = next(after: here)
        }
        // Removes the last match first, so that the offsets of the earlier matches stay valid.
        let removed = found.suffix(most)
        for offset in removed.reversed() {
            if form == .marked {
                marked.remove(at: firstOffset + offset, memory: memory)
            } else {
                remove(at: firstOffset + offset, memory: memory)
            }
        }
        unmarkIfSmall(memory)
        return removed.count
    }

    /// Whether the listpack is intact and has the form that a list gives it.
    var isIntactInList: Bool {
        guard isIntact else { return false }
        switch form {
        case .full: return false
        case .bare: return byteCount <= Self.greatestUnmarkedByteCount || !MarkedListpack.canMark(self)
        case .marked: return byteCount(in: .bare) > Self.leastMarkedByteCount
        }
    }
}
