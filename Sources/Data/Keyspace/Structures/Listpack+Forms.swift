// Converts listpacks to the full or the bare form (see `Listpack.swift`), and computes their size in these forms. RDB
// files contain the full form.

public import ApusProtocol

extension Listpack {
    /// The size in the given form, bare or full. Takes O(*n*) between the full and the bare form.
    func byteCount(in form: Form) -> Int {
        guard form != self.form else { return byteCount }
        if self.form == .marked { return form == .full ? marked.fullByteCount : marked.bareByteCount }
        var sum = Self.headerByteCount + Self.endByteCount(form)
        var offset = Self.headerByteCount
        let endOffset = endOffset
        while offset < endOffset {
            let contentEnd = contentEnd(of: offset)
            let contentByteCount = contentEnd &- offset
            sum &+= form == .bare ? contentByteCount : contentByteCount &+ Self.backLengthByteCount(contentByteCount)
            offset = end(of: offset, contentEnd: contentEnd)
        }
        return sum
    }

    /// A lower and an upper bound of `byteCount(in: .full)`, without reading the elements.
    var fullByteCountBounds: ClosedRange<Int> {
        let (byteCount, count) = (byteCount, storedCount)
        if form == .full { return byteCount...byteCount }
        if form == .marked { return marked.fullByteCount...marked.fullByteCount }
        // The length after an element takes one byte, and at most one more for each 128 bytes of the element.
        let mostElements = count < Self.manyElements ? count : byteCount
        return byteCount + count + 1...byteCount + mostElements + byteCount / 128 + 1
    }

    /// Whether the full form takes at most `limit` bytes after a change by `byteCount` bytes, which may be negative.
    func hasRoom(for byteCount: Int, inFull limit: Int) -> Bool {
        if form == .marked { return marked.fullByteCount + byteCount <= limit }
        let bounds = fullByteCountBounds
        guard bounds.lowerBound + byteCount <= limit else { return false }
        return bounds.upperBound + byteCount <= limit || self.byteCount(in: .full) + byteCount <= limit
    }

    /// The size of the element at `offset` in the full form.
    func fullByteCount(at offset: Int) -> Int {
        let contentByteCount = contentEnd(of: offset) - offset
        return contentByteCount + Self.backLengthByteCount(contentByteCount)
    }

    /// Returns a copy in the given form, in its own block.
    ///
    /// - Parameter form: bare or full. Marks can only be added to a bare listpack.
    func copy(in form: Form, to memory: Memory) -> Listpack {
        let byteCount = byteCount(in: form)
        let block = unsafe memory.allocate(byteCount)
        return unsafe write(to: block, in: form, capacity: byteCount)
    }

    /// Returns the listpack in the given form. If it had another form, the old block is freed.
    func converted(to form: Form, memory: Memory) -> Listpack {
        guard form != self.form else { return self }
        defer { free(to: memory) }
        return copy(in: form, to: memory)
    }

    /// Lends the bytes of the full form, which is the RDB format.
    public func withFullBytes<Result>(_ body: (Bytes) -> Result) -> Result { withBytes(in: .full, body) }

    /// Like `withFullBytes`, for Redis 8.8 (see `shortestBackLengthByteCount`). Only a loader can read these bytes.
    public func withShortestFullBytes<Result>(_ body: (Bytes) -> Result) -> Result {
        byteCount < 16383 ? withFullBytes(body) : withCopy(in: .full, isShortest: true, body)
    }

    /// Lends the bytes of the given form.
    func withBytes<Result>(in form: Form, _ body: (Bytes) -> Result) -> Result {
        form == self.form ? body(block) : withCopy(in: form, isShortest: false, body)
    }

    private func withCopy<Result>(in form: Form, isShortest: Bool, _ body: (Bytes) -> Result) -> Result {
        let capacity = fullByteCountBounds.upperBound
        return unsafe withScratch(byteCount: capacity) { target in
            unsafe body(write(to: target, in: form, capacity: capacity, isShortest: isShortest).block)
        }
    }

    /// - Parameter capacity: at least the size in the given form.
    @unsafe
    private func write(to target: UnsafeMutableRawPointer, in form: Form, capacity: Int, isShortest: Bool = false)
        -> Listpack
    {
        var (offset, written) = (firstOffset, Self.headerByteCount)
        let (endOffset, block) = (endOffset, block)
        // The size of the length after a short element.
        let (skipped, added) = (self.form == .full ? 1 : 0, form == .full ? 1 : 0)
        while offset < endOffset {
            // Short elements are copied with a fixed size and with their length. Later ones overwrite the surplus.
            if block[offset] < 0x80, added > skipped, written &+ 16 <= capacity, offset &+ 8 <= endOffset {
                // Numbers of one byte come in runs, for example at the start of each entry of a stream.
                let word = block.word64(at: offset)
                let count = (word & 0x8080_8080_8080_8080).trailingZeroBitCount >> 3
                let numbers = unsafe unsafeBitCast(word.littleEndian, to: SIMD8<UInt8>.self)
                var pairs = SIMD16<UInt8>(repeating: 1)
                pairs.evenHalf = numbers
                unsafe target.storeBytes(of: pairs, toByteOffset: written, as: SIMD16<UInt8>.self)
                offset &+= count
                written &+= 2 &* count
            } else if case let byteCount = contentEnd(of: offset) &- offset, byteCount <= 32, written &+ 33 <= capacity,
                offset &+ 32 <= endOffset
            {
                unsafe (target + written).copyMemory(from: base + offset, byteCount: 32)
                let length = UInt8(truncatingIfNeeded: byteCount)
                unsafe target.storeBytes(of: length, toByteOffset: written &+ byteCount, as: UInt8.self)
                (offset, written) = (offset &+ byteCount &+ skipped, written &+ byteCount &+ added)
            } else {
                let content = block[offset..<contentEnd(of: offset)]
                unsafe content.copy(to: target + written)
                let width = Self.backLengthByteCount(content.count)
                let newWidth = added &* (isShortest ? Self.shortestBackLengthByteCount(content.count) : width)
                unsafe Self.writeBackLength(content.count, width: newWidth, to: target + written + content.count)
                offset &+= content.count &+ skipped &* width
                written &+= content.count &+ newWidth
            }
        }
        // `count`, not `storedCount`: another program may have stored 65535 although it has fewer elements.
        return unsafe Listpack(form, in: target, byteCount: written + Self.endByteCount(form), count: count)
    }
}
