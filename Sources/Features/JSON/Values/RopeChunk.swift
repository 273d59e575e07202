// A part of a large value: some elements of an array, some members of an object, or a whole string.

internal import ApusKeyspace
internal import ApusProtocol

struct RopeChunk: Sendable {
    /// The part as a container of its own. Empty if the chunk is packed.
    var piece: Piece
    /// The elements of a packed chunk, none of which is an integer.
    private(set) var numbers: [Double] = []
    /// The number of elements or members.
    var count: Int
    /// The positions that the chunk takes in a rope: one for each element of an array, and otherwise one.
    private(set) var weight = 1

    /// A chunk is filled up to this size, with which its text takes 1 KB.
    static var usualSize: Int { 990 }
    /// So many numbers take 6 KB with the header of their array.
    private static var greatestPackedCount: Int { 764 }

    init(whole piece: Piece, count: Int) {
        self.piece = piece
        self.count = count
    }

    private init(elements piece: Piece, count: Int) {
        self.piece = piece
        self.count = count
        weight = count
    }

    private init(packing numbers: [Double]) {
        self.init(elements: Piece(), count: numbers.count)
        self.numbers = numbers
    }

    var isPacked: Bool { piece.text.isEmpty }
    /// About the size of `unpacked`, and no less.
    var size: Int { piece.size + 25 * numbers.count }
    var usedBytes: Int { MemoryLayout<RopeChunk>.stride + piece.usedBytes + numbers.usedBytes }

    var unpacked: Piece {
        guard isPacked else { return piece }
        var text: [UInt8] = [.arrayStart]
        for number in numbers {
            if text.count > 1 { text.append(.comma) }
            text.append(number: .double(number))
        }
        text.append(.arrayEnd)
        return Piece(text: text)
    }

    // MARK: Elements of an array

    func element(at index: Int) -> JSONNode? {
        isPacked ? Piece(.double(numbers[index])).node : piece.node.child(.index(index))
    }

    mutating func editElement(at index: Int, _ body: (inout Piece) -> Void) {
        guard isPacked else {
            piece.editChild(.index(index), body)
            return
        }
        var element = Piece(.double(numbers[index]))
        body(&element)
        if let number = Self.packed(element) { return numbers[index] = number }
        unpack()
        piece.editChild(.index(index)) { $0 = element }
    }

    mutating func insert(_ elements: [Piece], at index: Int) {
        let packed = isPacked ? elements.compactMap(Self.packed) : []
        if packed.count == elements.count, count + elements.count <= Self.greatestPackedCount {
            numbers.splice(index..<index, with: packed)
        } else {
            unpack()
            piece.insert(elements, at: index)
        }
        count += elements.count
        weight = count
    }

    mutating func removeElements(_ indices: Range<Int>) {
        if isPacked { numbers.splice(indices, with: []) } else { piece.removeElements(indices) }
        count -= indices.count
        weight = count
    }

    /// The chunks that should replace this one after a change; nil if it can stay.
    var replacement: [RopeChunk]? {
        if count == 0 { return [] }
        return count > 1 && piece.size > Piece.greatestSize ? Self.cutting(piece) : nil
    }

    private mutating func unpack() {
        piece = unpacked
        numbers = []
    }

    private static func packed(_ element: Piece) -> Double? {
        element.node.kind == .number ? element.node.number?.double : nil
    }

    // MARK: Cutting an array

    static func cutting(_ array: Piece) -> [RopeChunk] {
        array.text.withBytes { text in
            var (chunks, offset, blocks) = ([RopeChunk](), 1, array.blocks[...])
            while offset < text.count - 1 {
                chunks.append(packing(text, from: &offset) ?? copying(text, from: &offset, blocks: &blocks))
            }
            return chunks
        }
    }

    /// Takes a run of numbers, if it is long and packing makes it smaller.
    private static func packing(_ text: Bytes, from offset: inout Int) -> RopeChunk? {
        var (end, count) = (offset, 0)
        while end < text.count, count < greatestPackedCount, text[end].isDecimalDigit || text[end] == .minus {
            let next = text.endOfValue(at: end)
            guard text[end..<next].kind == .number else { break }
            end = next + 1
            count += 1
        }
        guard count >= 32, end - offset > MemoryLayout<Double>.size * count else { return nil }
        let numbers = (0..<count).map { _ in
            let next = text.endOfValue(at: offset)
            defer { offset = next + 1 }
            return Number(canonical: text[offset..<next]).double
        }
        return RopeChunk(packing: numbers)
    }

    private static func copying(_ text: Bytes, from offset: inout Int, blocks: inout ArraySlice<Block>) -> RopeChunk {
        let start = offset
        var (count, blockCount) = (0, 0)
        while offset < text.count {
            let end = text.endOfValue(at: offset)
            let more = blocks.isEmpty ? 0 : text[offset..<end].placeholderCount
            if count > 0, Piece.size(textCount: end - start, blockCount: blockCount + more) > usualSize { break }
            offset = end + 1
            count += 1
            blockCount += more
        }
        var piece = Piece(text: text[start - 1..<offset].array, blocks: Array(blocks.prefix(blockCount)))
        piece.text[0] = .arrayStart
        piece.text[piece.text.count - 1] = .arrayEnd
        blocks.removeFirst(blockCount)
        return RopeChunk(elements: piece, count: count)
    }
}
