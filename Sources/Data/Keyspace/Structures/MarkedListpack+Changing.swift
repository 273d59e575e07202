// Changes a marked listpack (see `MarkedListpack.swift` for marks and ordinals). A change at either end moves the other
// elements only if that end has too little free space, or the block has too much.

extension MarkedListpack {
    // MARK: The ends

    /// Appends `element`.
    mutating func append(_ element: ListpackElement, memory: Memory) {
        let elementByteCount = element.byteCount(in: .marked)
        makeRoom(for: elementByteCount, at: .tail, memory)
        var marksEnd = marksEnd
        let offset = Int(marksEnd.end)
        unsafe element.write(to: base + offset, in: .marked)
        marksEnd.end &+= UInt16(elementByteCount)
        marksEnd.noteLast(byteCount: elementByteCount)
        if Int(marksEnd.lastOrdinal) % Self.markStride == 0 { setMark(marksEnd.markCount - 1, to: offset) }
        self.marksEnd = marksEnd
        pack.storedCount &+= 1
    }

    /// Inserts `element` before the first one.
    mutating func prepend(_ element: ListpackElement, memory: Memory) {
        let elementByteCount = element.byteCount(in: .marked)
        makeRoom(for: elementByteCount, at: .head, memory)
        var marksEnd = marksEnd
        marksEnd.first &-= UInt16(elementByteCount)
        unsafe element.write(to: base + Int(marksEnd.first), in: .marked)
        marksEnd.backLengthSurplus &+= MarksEnd.surplus(of: elementByteCount)
        let count = pack.storedCount
        if Int(marksEnd.lastOrdinal) == count { addFirstMark(&marksEnd) }
        self.marksEnd = marksEnd
        pack.storedCount = count &+ 1
    }

    /// Adds a mark for the element with the ordinal 0. All ordinals increase by 64.
    private func addFirstMark(_ marksEnd: inout MarksEnd) {
        moveMarks(from: 0, by: 1, among: marksEnd.markCount)
        setMark(0, to: Int(marksEnd.first))
        marksEnd.lastOrdinal += UInt16(Self.markStride)
    }

    /// Removes the first `count` elements, which end at `cut`.
    mutating func removeFirst(_ count: Int, upTo cut: Int, memory: Memory) {
        var marksEnd = marksEnd
        let left = pack.storedCount &- count
        if marksEnd.backLengthSurplus > 0 { marksEnd.backLengthSurplus -= surplus(of: Int(marksEnd.first)..<cut) }
        marksEnd.first = UInt16(cut)
        // The new first ordinal minus one, divided by 64, is the number of marks on removed elements.
        let removedMarks = (Int(marksEnd.lastOrdinal) &- left) >> Self.markShift
        if removedMarks > 0 {
            moveMarks(from: removedMarks, by: -removedMarks, among: marksEnd.markCount)
            marksEnd.lastOrdinal -= UInt16(removedMarks << Self.markShift)
        }
        marksEnd.forgetLast(but: left)
        self.marksEnd = marksEnd
        pack.storedCount = left
        giveBackRoom(memory)
    }

    /// Removes the last `count` elements, which begin at `cut`.
    mutating func removeLast(_ count: Int, from cut: Int, memory: Memory) {
        var marksEnd = marksEnd
        if marksEnd.backLengthSurplus > 0 { marksEnd.backLengthSurplus -= surplus(of: cut..<Int(marksEnd.end)) }
        marksEnd.end = UInt16(cut)
        marksEnd.lastOrdinal &-= UInt16(count)
        marksEnd.lastByteCounts >>= UInt64(8 * count)
        self.marksEnd = marksEnd
        pack.storedCount &-= count
        giveBackRoom(memory)
    }

    /// The part of `backLengthSurplus` that belongs to the elements in `range`.
    private func surplus(of range: Range<Int>) -> UInt16 {
        var (offset, surplus) = (range.lowerBound, UInt16(0))
        while offset < range.upperBound {
            let next = pack.contentEnd(of: offset)
            surplus += MarksEnd.surplus(of: next - offset)
            offset = next
        }
        return surplus
    }

    // MARK: The middle

    /// Inserts `element` before the one at `offset`, which must not be the first.
    ///
    /// The ordinals of the preceding elements decrease by one, so each mark among them advances by one element.
    mutating func insert(_ element: ListpackElement, at offset: Int, memory: Memory) {
        let elementByteCount = element.byteCount(in: .marked)
        let after = endOffset - offset
        makeRoom(for: elementByteCount, at: .tail, memory)
        var marksEnd = marksEnd
        let offset = Int(marksEnd.end) - after
        let marksBefore = firstMark(from: offset, marksEnd)
        move(offset..<Int(marksEnd.end), to: offset + elementByteCount)
        unsafe element.write(to: base + offset, in: .marked)
        for mark in 0..<marksBefore { setMark(mark, to: pack.contentEnd(of: self.mark(mark))) }
        for mark in marksBefore..<marksEnd.markCount { setMark(mark, to: self.mark(mark) + elementByteCount) }
        if let index = marksEnd.indexOfLast(at: offset) {
            marksEnd.noteInsertion(byteCount: elementByteCount, at: index + 1)
        }
        marksEnd.end += UInt16(elementByteCount)
        marksEnd.backLengthSurplus += MarksEnd.surplus(of: elementByteCount)
        if Int(marksEnd.lastOrdinal) == pack.storedCount { addFirstMark(&marksEnd) }
        self.marksEnd = marksEnd
        pack.storedCount += 1
    }

    /// Removes the element at `offset`.
    ///
    /// The ordinals of the following elements decrease by one, so each mark from `offset` on advances by one element.
    mutating func remove(at offset: Int, memory: Memory) {
        var marksEnd = marksEnd
        let next = pack.contentEnd(of: offset)
        let elementByteCount = next - offset
        for mark in firstMark(from: offset, marksEnd)..<marksEnd.markCount {
            let next = pack.contentEnd(of: self.mark(mark))
            setMark(mark, to: next - elementByteCount)
        }
        move(next..<Int(marksEnd.end), to: offset)
        if let index = marksEnd.indexOfLast(at: offset) { marksEnd.noteRemoval(at: index) }
        marksEnd.end -= UInt16(elementByteCount)
        marksEnd.backLengthSurplus -= MarksEnd.surplus(of: elementByteCount)
        marksEnd.lastOrdinal -= 1
        self.marksEnd = marksEnd
        pack.storedCount -= 1
        giveBackRoom(memory)
    }

    /// Replaces the element at `offset` by `element`.
    mutating func replace(at offset: Int, with element: ListpackElement, memory: Memory) {
        let (previous, elementByteCount) = (pack.contentEnd(of: offset) - offset, element.byteCount(in: .marked))
        guard elementByteCount != previous else { return unsafe element.write(to: base + offset, in: .marked) }
        let (after, difference) = (endOffset - offset, elementByteCount - previous)
        if difference > 0 { makeRoom(for: difference, at: .tail, memory) }
        var marksEnd = marksEnd
        let offset = Int(marksEnd.end) - after
        move(offset + previous..<Int(marksEnd.end), to: offset + elementByteCount)
        unsafe element.write(to: base + offset, in: .marked)
        for mark in firstMark(from: offset + 1, marksEnd)..<marksEnd.markCount {
            setMark(mark, to: self.mark(mark) + difference)
        }
        if let index = marksEnd.indexOfLast(at: offset) {
            marksEnd.noteRemoval(at: index)
            marksEnd.noteInsertion(byteCount: elementByteCount, at: index)
        }
        marksEnd.end = UInt16(Int(marksEnd.end) + difference)
        marksEnd.backLengthSurplus += MarksEnd.surplus(of: elementByteCount)
        marksEnd.backLengthSurplus -= MarksEnd.surplus(of: previous)
        self.marksEnd = marksEnd
        giveBackRoom(memory)
    }

    /// The index of the first mark at or after `offset`, or the number of marks if there is none.
    private func firstMark(from offset: Int, _ marksEnd: MarksEnd) -> Int {
        var index = marksEnd.markCount
        while index > 0, mark(index - 1) >= offset { index -= 1 }
        return index
    }

    // MARK: Free space

    /// The greatest offset that fits into 16 bits. Free space beyond this offset cannot be used for elements.
    private static let greatestEndOffset = Int(UInt16.max)

    /// Ensures that `byteCount` bytes are free at the given end of the elements, and that one more mark fits.
    @inline(__always)
    private mutating func makeRoom(for byteCount: Int, at end: ListEnd, _ memory: Memory) {
        let marksEnd = marksEnd
        let marks = (marksEnd.markCount &+ 1) &* Self.markByteCount &+ MarksEnd.byteCount
        let roomAfter = min(self.byteCount &- marks, Self.greatestEndOffset) &- Int(marksEnd.end)
        switch end {
        case .head:
            if Int(marksEnd.first) &- Listpack.headerByteCount >= byteCount, roomAfter >= 0 { return }
        case .tail:
            if roomAfter >= byteCount { return }
        }
        moveElements(toMakeRoomFor: byteCount, at: end, memory)
    }

    /// Moves the elements to gather the free space at `end`. Allocates a larger block if necessary.
    ///
    /// If there is enough free space, but at the opposite end, the list is probably used as a queue. The block then
    /// gets at least a sixteenth of spare capacity, so that elements are moved less often.
    @inline(never)
    private mutating func moveElements(toMakeRoomFor byteCount: Int, at end: ListEnd, _ memory: Memory) {
        let needed = neededByteCount + byteCount + Self.markByteCount
        let isQueue = needed <= self.byteCount
        let wholeByteCount = max(self.byteCount, SizeClass.byteCount(isQueue ? needed + needed / 16 : needed))
        let room = end == .tail ? 0 : byteCount + wholeByteCount - needed
        let greatestFirst = Self.greatestEndOffset - (endOffset - firstOffset)
        relocate(to: wholeByteCount, first: min(Listpack.headerByteCount + room, greatestFirst), memory)
    }

    /// Moves the listpack to a smaller block if more than a quarter of the block is free.
    @inline(__always)
    private mutating func giveBackRoom(_ memory: Memory) {
        let byteCount = byteCount
        // The threshold is well above the sixteenth that `moveElements` adds, to avoid growing and shrinking in turn.
        guard byteCount &- neededByteCount > byteCount >> 2 else { return }
        relocate(to: SizeClass.byteCount(neededByteCount), first: Listpack.headerByteCount, memory)
    }

    /// The size of the listpack without free space.
    private var neededByteCount: Int {
        @inline(__always) get {
            let marksEnd = marksEnd
            let elements = Int(marksEnd.end) &- Int(marksEnd.first)
            return Listpack.headerByteCount &+ elements &+ marksEnd.markCount &* Self.markByteCount
                &+ MarksEnd.byteCount
        }
    }

    /// Moves the elements so that the first is at `first`, in a block of `newByteCount` bytes.
    @inline(never)
    private mutating func relocate(to newByteCount: Int, first: Int, _ memory: Memory) {
        var marksEnd = marksEnd
        let (previous, count, shift) = (self, pack.storedCount, first - Int(marksEnd.first))
        let elements = Int(marksEnd.first)..<Int(marksEnd.end)
        if newByteCount == byteCount {
            move(elements, to: first)
        } else {
            unsafe base = memory.allocate(newByteCount)
            unsafe (base + first).copyMemory(from: previous.base + elements.lowerBound, byteCount: elements.count)
            pack.byteCount = newByteCount
            pack.storedCount = count
        }
        for mark in 0..<marksEnd.markCount { setMark(mark, to: previous.mark(mark) + shift) }
        marksEnd.first = UInt16(first)
        marksEnd.end = UInt16(first + elements.count)
        self.marksEnd = marksEnd
        if newByteCount != previous.byteCount { previous.pack.free(to: memory) }
    }
}

// MARK: - Sizes of the last elements

extension MarkedListpack.MarksEnd {
    /// The index of the element at `offset`, counted from the last one, which has 0. Nil if its size is not stored. If
    /// the search meets an unknown size, the sizes from there on are forgotten, because the change may make them wrong.
    mutating func indexOfLast(at offset: Int) -> Int? {
        var (position, index) = (Int(end), 0)
        while index < Self.knownCount {
            let byteCount = Int(lastByteCounts >> UInt64(8 * index) & 0xFF)
            guard byteCount > 0 else {
                forgetLast(but: index)
                return nil
            }
            position -= byteCount
            if position == offset { return index }
            index += 1
        }
        return nil
    }

    /// Records that an element of `byteCount` bytes was inserted at `index`, counted from the last one.
    mutating func noteInsertion(byteCount: Int, at index: Int) {
        let kept = lastByteCounts & Self.mask(index)
        let coming = byteCount < 256 ? UInt64(byteCount) << UInt64(8 * index) : 0
        lastByteCounts = kept | coming | (lastByteCounts & ~Self.mask(index)) << 8
    }

    /// Records that the element at `index`, counted from the last one, was removed.
    mutating func noteRemoval(at index: Int) {
        lastByteCounts = lastByteCounts & Self.mask(index) | (lastByteCounts & ~Self.mask(index + 1)) >> 8
    }

    /// The bits that contain the sizes of `count` elements.
    @inline(__always)
    private static func mask(_ count: Int) -> UInt64 { 1 << UInt64(8 * count) &- 1 }

    /// Forgets all sizes except those of the last `count` elements. Otherwise the outdated sizes would be used for
    /// elements that are added at the head later.
    @inline(__always)
    mutating func forgetLast(but count: Int) {
        if count < Self.knownCount { lastByteCounts &= Self.mask(count) }
    }
}
