// A large string, array or object. A change of a container touches one chunk and the path to it.
//
// The chunks of an array split and disappear. Those of an object keep their numbers, to which its index refers: new
// members go into the last one, and the object is rebuilt when most chunks are empty.

internal import ApusProtocol

struct Block: Sendable {
    let kind: JSONType
    private(set) var rope: Rope
    private var names = NameIndex()
    /// The number of elements or members, or of the bytes in a string.
    private(set) var count = 0

    /// Members can grow in their chunk, so their number bounds its size.
    private static var membersPerChunk: Int { 24 }

    /// - Parameter value: a string, an array or an object as text. Of a repeated name, the first place and the last
    ///   value remain.
    init(_ value: Piece) {
        kind = value.node.kind
        switch kind {
        case .array:
            rope = Rope(RopeChunk.cutting(value))
            count = rope.totals.weight
        case .object:
            rope = Rope([RopeChunk(whole: Piece(canonical: "{}"), count: 0)])
            value.text.withBytes { setMembers($0, blocks: value.blocks) }
        default:
            rope = Rope([RopeChunk(whole: value, count: 1)])
            count = value.node.count
        }
    }

    var size: Int { rope.totals.size }
    var usedBytes: Int { rope.totals.usedBytes + (kind == .object ? count * NameIndex.bytesPerName : 0) }

    /// The value as text, in which only its large children are blocks.
    var joined: Piece {
        guard kind != .string else { return rope.chunk(at: 0).chunk.piece }
        var whole = Piece(text: [kind == .array ? .arrayStart : .objectStart])
        rope.forEach { chunk in
            guard chunk.count > 0 else { return }
            let part = chunk.unpacked
            if whole.text.count > 1 { whole.text.append(.comma) }
            whole.text += part.text.dropFirst().dropLast()
            whole.blocks += part.blocks
        }
        whole.text.append(kind == .array ? .arrayEnd : .objectEnd)
        whole.text.fitCapacity()
        return whole
    }

    func child(_ step: PathStep) -> JSONNode? {
        switch step {
        case .name(let name):
            return names.chunks(for: name).lazy.compactMap { rope.chunk(at: $0).chunk.piece.node.child(step) }.first
        case .index(let index):
            guard let (chunk, offset) = position(of: index).map(rope.chunk(at:)) else { return nil }
            return chunk.element(at: offset)
        }
    }

    mutating func editChild(_ step: PathStep, _ body: (inout Piece) -> Void) -> Bool {
        switch step {
        case .name(let name):
            return editChunk(having: name) { $0.piece.editChild(step, body) } != nil
        case .index(let index):
            guard let position = position(of: index) else { return false }
            rope.edit(at: position) { chunk, offset in
                chunk.editElement(at: offset, body)
                return chunk.replacement
            }
            return true
        }
    }

    mutating func removeChild(_ step: PathStep) -> Bool {
        switch step {
        case .name(let name): return removeMember(name)
        case .index(let index):
            guard let position = position(of: index) else { return false }
            removeElements(position..<position + 1)
            return true
        }
    }

    mutating func freeSlice(budget: inout Int) -> Bool { rope.freeSlice(budget: &budget) }

    // MARK: Arrays

    mutating func insert(_ elements: [Piece], at index: Int) {
        rope.edit(at: index) { chunk, offset in
            // Appending leaves a packed chunk as it is. The new numbers are packed when their own chunk is cut.
            if chunk.isPacked, offset == chunk.count {
                var tail = Piece(canonical: "[]")
                tail.insert(elements, at: 0)
                return [chunk] + RopeChunk.cutting(tail)
            }
            chunk.insert(elements, at: offset)
            return chunk.replacement
        }
        count += elements.count
    }

    mutating func removeElements(_ indices: Range<Int>) {
        let finalCount = count - indices.count
        while count > finalCount {
            let remaining = count - finalCount
            rope.edit(at: indices.lowerBound) { chunk, offset in
                guard offset > 0 || remaining < chunk.count else { return [] }
                chunk.removeElements(offset..<min(chunk.count, offset + remaining))
                return nil
            }
            count = rope.totals.weight
        }
    }

    private func position(of index: Int) -> Int? {
        let position = index < 0 ? index + count : index
        return kind == .array && (0..<count).contains(position) ? position : nil
    }

    // MARK: Objects

    mutating func appendMember(_ name: [UInt8], _ value: Piece) {
        rope.edit(at: rope.totals.weight - 1) { last, _ in
            let fits = last.count < Self.membersPerChunk && last.size + name.count + value.size < RopeChunk.usualSize
            guard fits || last.count == 0 else {
                var next = RopeChunk(whole: Piece(canonical: "{}"), count: 1)
                next.piece.appendMember(name, value)
                return [last, next]
            }
            last.piece.appendMember(name, value)
            last.count += 1
            return nil
        }
        names.insert(NameIndex.Entry(name, chunk: rope.totals.weight - 1))
        count += 1
    }

    private mutating func removeMember(_ name: [UInt8]) -> Bool {
        let number = editChunk(having: name) { chunk in
            guard chunk.piece.removeChild(.name(name)) else { return false }
            chunk.count -= 1
            return true
        }
        guard let number else { return false }
        names.remove(NameIndex.Entry(name, chunk: number))
        count -= 1
        if rope.totals.weight > 2 * count + 8 { self = Block(joined) }
        return true
    }

    /// Offers `body` the chunks that may have a name, until it returns true. Returns the number of that chunk.
    private mutating func editChunk(having name: [UInt8], _ body: (inout RopeChunk) -> Bool) -> Int? {
        for number in names.chunks(for: name) {
            var isFound = false
            rope.edit(at: number) { chunk, _ in
                isFound = body(&chunk)
                return nil
            }
            if isFound { return number }
        }
        return nil
    }

    private mutating func setMembers(_ text: Bytes, blocks: [Block]) {
        var (offset, blocks) = (1, blocks[...])
        while offset < text.count - 1 {
            let colon = text.endOfString(at: offset)
            let end = text.endOfValue(at: colon + 1)
            let (name, valueText) = (text[offset + 1..<colon - 1].array, text[colon + 1..<end])
            let blockCount = blocks.isEmpty ? 0 : valueText.placeholderCount
            let value = Piece(text: valueText.array, blocks: Array(blocks.prefix(blockCount)))
            blocks.removeFirst(blockCount)
            if !editChild(.name(name), { $0 = value }) { appendMember(name, value) }
            offset = end + 1
        }
    }

    // MARK: Strings

    /// - Parameter suffix: canonical text without quotes.
    mutating func appendString(_ suffix: Bytes) {
        rope.edit(at: 0) { chunk, _ in
            chunk.piece.text.removeLast()
            chunk.piece.text.append(suffix)
            chunk.piece.text.append(.quote)
            return nil
        }
        count += suffix.withUnescaped(\.count)
    }
}
