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

    /// Creates a bare copy of `bytes`, a valid listpack from a file or a client.
    ///
    /// Another program may have stored an integer as text. The copy contains it as a number, as `find` expects.
    init(loading bytes: Bytes, memory: Memory) {
        let source = Listpack(reading: bytes)
        guard source.hasIntegerAsText else {
            self = source.copy(in: .bare, to: memory)
            return
        }
        self.init(.bare, memory: memory)
        var offset = source.first
        while let here = offset {
            source[here].withBytes { append(ListpackElement($0), memory: memory) }
            offset = source.next(after: here)
        }
    }

    private var hasIntegerAsText: Bool {
        var offset = first
        while let here = offset {
            if case .bytes(let text) = self[here], parseInteger(text) != nil { return true }
            offset = next(after: here)
        }
        return false
    }

    /// Returns a copy in the given form, in its own block.
    ///
    /// - Parameter form: bare or full. Marks can only be added to a bare listpack.
    func copy(in form: Form, to memory: Memory) -> Listpack {
        let byteCount = byteCount(in: form)
        let block = unsafe memory.allocate(byteCount)
        unsafe write(to: block, in: form, byteCount: byteCount)
        return unsafe Listpack(base: block)
    }

    /// Returns the listpack in the given form. If it had another form, the old block is freed.
    func converted(to form: Form, memory: Memory) -> Listpack {
        guard form != self.form else { return self }
        defer { free(to: memory) }
        return copy(in: form, to: memory)
    }

    /// Lends the bytes of the full form, which is the RDB format.
    public func withFullBytes<Result>(_ body: (Bytes) -> Result) -> Result { withBytes(in: .full, body) }

    /// Lends the bytes of the given form.
    func withBytes<Result>(in form: Form, _ body: (Bytes) -> Result) -> Result {
        if form == self.form { return body(block) }
        let byteCount = byteCount(in: form)
        let bytes = unsafe [UInt8](unsafeUninitializedCapacity: byteCount) { buffer, count in
            guard let base = buffer.baseAddress else { preconditionFailure("the buffer for a listpack has no memory") }
            unsafe write(to: UnsafeMutableRawPointer(base), in: form, byteCount: byteCount)
            count = byteCount
        }
        return bytes.withBytes(body)
    }

    /// - Parameter byteCount: the size in the given form.
    @unsafe
    private func write(to destination: UnsafeMutableRawPointer, in form: Form, byteCount: Int) {
        // `count`, not `storedCount`: another program may have stored 65535 although it has fewer elements.
        _ = unsafe Listpack(form, in: destination, byteCount: byteCount, count: count)
        var (offset, written) = (firstOffset, Self.headerByteCount)
        let (endOffset, block) = (endOffset, block)
        while offset < endOffset {
            let contentEnd = contentEnd(of: offset)
            let content = block[offset..<contentEnd]
            if content.count <= 16, offset &+ 16 <= endOffset, written &+ 16 < byteCount {
                // A copy of a fixed size needs no branches. The next elements overwrite its surplus.
                unsafe (destination + written).copyMemory(from: content.base, byteCount: 16)
            } else {
                unsafe content.copy(to: destination + written)
            }
            written &+= content.count
            if form == .full {
                unsafe Self.writeBackLength(content.count, to: destination + written)
                written &+= Self.backLengthByteCount(content.count)
            }
            offset = end(of: offset, contentEnd: contentEnd)
        }
    }
}
