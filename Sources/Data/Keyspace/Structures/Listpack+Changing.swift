// Changes a listpack without marks: inserts, replaces and removes elements. The block may move.

extension Listpack {
    /// Whether the full form of the listpack is sure to stay within `greatestByteCount` with `byteCount` more bytes.
    func hasRoom(for byteCount: Int) -> Bool { fullByteCountBounds.upperBound + byteCount <= Self.greatestByteCount }

    /// Inserts `element` before the one at `offset`, or at the end.
    ///
    /// - Parameter element: its bytes must not belong to this listpack.
    mutating func insert(_ element: ListpackElement, at offset: Int, memory: Memory) {
        open(element.byteCount(in: form), at: offset, memory: memory)
        unsafe element.write(to: base + offset, in: form)
        noteCount(1)
    }

    /// Inserts two elements side by side before the one at `offset`, or at the end. The block is moved only once.
    mutating func insert(_ first: ListpackElement, _ second: ListpackElement, at offset: Int, memory: Memory) {
        let firstByteCount = first.byteCount(in: form)
        open(firstByteCount + second.byteCount(in: form), at: offset, memory: memory)
        unsafe first.write(to: base + offset, in: form)
        unsafe second.write(to: base + offset + firstByteCount, in: form)
        noteCount(2)
    }

    @inline(__always)
    mutating func append(_ element: ListpackElement, memory: Memory) {
        insert(element, at: endOffset, memory: memory)
    }

    /// Replaces the element at `offset` by `element`.
    mutating func replace(at offset: Int, with element: ListpackElement, memory: Memory) {
        let previous = end(of: offset) - offset
        let difference = element.byteCount(in: form) - previous
        if difference > 0 { open(difference, at: offset, memory: memory) }
        if difference < 0 { close(-difference, at: offset, memory: memory) }
        unsafe element.write(to: base + offset, in: form)
    }

    /// Removes `count` elements from `offset` on, or fewer if there are no more. The next element is then at `offset`.
    mutating func remove(at offset: Int, count: Int = 1, memory: Memory) {
        var (end, removed) = (offset, 0)
        while removed < count, end < endOffset {
            end = self.end(of: end)
            removed += 1
        }
        close(end - offset, at: offset, memory: memory)
        noteCount(-removed)
    }

    /// Removes the `count` elements in the bytes `range`.
    mutating func remove(_ range: Range<Int>, elements count: Int, memory: Memory) {
        close(range.count, at: range.lowerBound, memory: memory)
        noteCount(-count)
    }

    /// Appends the `count` elements in the bytes `range` of `other`. If one listpack has the full form, the other must
    /// also have it.
    mutating func append(_ range: Range<Int>, of other: Listpack, elements count: Int, memory: Memory) {
        precondition((other.form == .full) == (form == .full), "the elements of the two listpacks have different forms")
        let offset = endOffset
        open(range.count, at: offset, memory: memory)
        unsafe (base + offset).copyMemory(from: other.base + range.lowerBound, byteCount: range.count)
        noteCount(count)
    }

    func noteCount(_ change: Int) {
        let stored = storedCount
        if stored < Self.manyElements {
            storedCount = stored + change
        } else if change < 0 {
            storedCount = countElements()  // The number may be small enough now to be stored.
        }
    }

    /// Inserts `count` bytes at `offset`.
    private mutating func open(_ count: Int, at offset: Int, memory: Memory) {
        assert(form != .marked)
        let previous = byteCount
        precondition(previous + count <= Self.greatestByteCount, "a listpack exceeds its greatest size")
        unsafe base = memory.resize(base, from: previous, to: previous + count)
        unsafe (base + offset + count).copyMemory(from: base + offset, byteCount: previous - offset)
        byteCount = previous + count
    }

    /// Removes `count` bytes at `offset`.
    private mutating func close(_ count: Int, at offset: Int, memory: Memory) {
        guard count > 0 else { return }
        assert(form != .marked)
        let previous = byteCount
        unsafe (base + offset).copyMemory(from: base + offset + count, byteCount: previous - offset - count)
        byteCount = previous - count
        unsafe base = memory.resize(base, from: previous, to: previous - count)
    }
}
