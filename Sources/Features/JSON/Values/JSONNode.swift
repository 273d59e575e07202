// Reads a value where it is stored.

internal import ApusKeyspace
internal import ApusProtocol

/// A place in a piece. It keeps the piece alive, so a change of the document would copy it.
struct JSONNode {
    private let piece: Piece
    private let range: Range<Int>
    /// Where the name begins, for a member that comes from `children`.
    private var nameStart = 0

    init(_ piece: Piece, at range: Range<Int>) {
        self.piece = piece
        self.range = range
    }

    private var isBlock: Bool { piece.text[range.lowerBound] == .placeholder }
    private var blockIndex: Int { piece.blockIndices(in: range).lowerBound }

    private func withText<Result>(_ body: (Bytes) -> Result) -> Result { piece.text.withBytes { body($0[range]) } }

    var kind: JSONType { isBlock ? piece.blocks[blockIndex].kind : withText(\.kind) }
    var value: Piece { range.count == piece.text.count ? piece : piece[range] }
    var isTrue: Bool { piece.text[range.lowerBound] == UInt8(ascii: "t") }
    var number: Number? { kind.isNumeric ? withText(Number.init(canonical:)) : nil }

    /// The memory of the value. It also estimates the length of its text.
    var usedBytes: Int { piece.blocks[piece.blockIndices(in: range)].reduce(range.count) { $0 + $1.usedBytes } }

    /// The number of elements or members of a container, or of the bytes in a string.
    var count: Int {
        if isBlock { return piece.blocks[blockIndex].count }
        return kind == .string ? withString(\.count) : withText(\.childCount)
    }

    // MARK: Strings

    func withString<Result>(_ body: (Bytes) -> Result) -> Result { withEscapedString { $0.withUnescaped(body) } }

    /// Lends the canonical text of a string, without quotes.
    func withEscapedString<Result>(_ body: (Bytes) -> Result) -> Result {
        if isBlock { return piece.blocks[blockIndex].joined.node.withEscapedString(body) }
        return withText { body($0[1..<$0.count - 1]) }
    }

    // MARK: Containers

    /// The canonical name of a member that comes from `children`.
    var name: [UInt8] { Array(piece.text[nameStart..<range.lowerBound - 2]) }
    var nameLength: Int { range.lowerBound - 2 - nameStart }

    func child(_ step: PathStep) -> JSONNode? {
        if isBlock { return piece.blocks[blockIndex].child(step) }
        guard let found = withText({ $0.range(of: step) }) else { return nil }
        return JSONNode(piece, at: range.lowerBound + found.lowerBound..<range.lowerBound + found.upperBound)
    }

    /// The elements or members in their order. Other values have none.
    var children: Children {
        if isBlock { return Children(piece.blocks[blockIndex]) }
        return piece.text[range.lowerBound].opens
            ? Children(piece, container: range) : Children(piece, container: 0..<0)
    }

    /// The elements of an array that has only numbers. Packed ones are not converted to text and back.
    var numbers: [Double]? {
        guard kind == .array else { return nil }
        var numbers: [Double] = []
        func add(_ array: JSONNode) { for child in array.children { child.number.map { numbers.append($0.double) } } }
        if isBlock {
            piece.blocks[blockIndex].rope.forEach {
                if $0.isPacked { numbers += $0.numbers } else { add($0.piece.node) }
            }
        } else {
            add(self)
        }
        return numbers.count == count ? numbers : nil
    }

    struct Children: Sequence, IteratorProtocol {
        private var chunk: RopeChunk
        /// The offsets of the text that remains in the chunk, or the indices of its remaining numbers.
        private var (offset, end) = (0, 0)
        private let isObject: Bool
        private var rope: Rope?
        private var nextPosition = 0

        fileprivate init(_ piece: Piece, container: Range<Int>) {
            chunk = RopeChunk(whole: piece, count: 0)
            offset = container.lowerBound + 1
            end = container.upperBound - 1
            isObject = piece.text[container.lowerBound] == .objectStart
        }

        fileprivate init(_ block: Block) {
            chunk = RopeChunk(whole: Piece(), count: 0)
            isObject = block.kind == .object
            if block.kind.isContainer { rope = block.rope }
        }

        mutating func next() -> JSONNode? {
            while offset >= end {
                guard let rope, nextPosition < rope.totals.weight else { return nil }
                chunk = rope.chunk(at: nextPosition).chunk
                nextPosition += chunk.weight
                (offset, end) = chunk.isPacked ? (0, chunk.count) : (1, chunk.piece.text.count - 1)
            }
            if chunk.isPacked { return chunk.element(at: exchange(&offset, with: offset + 1)) }
            let range = chunk.piece.text.withBytes { text in
                let start = isObject ? text.endOfString(at: offset) + 1 : offset
                return start..<text.endOfValue(at: start)
            }
            var child = JSONNode(chunk.piece, at: range)
            child.nameStart = offset + 1
            offset = range.upperBound + 1
            return child
        }
    }

    // MARK: Text

    /// Appends the canonical text, with the blocks in place of their placeholders.
    func write(to output: inout [UInt8]) { Self.write(range, of: piece, to: &output) }

    var text: [UInt8] {
        var text: [UInt8] = []
        write(to: &text)
        return text
    }

    private static func write(_ range: Range<Int>, of piece: Piece, to output: inout [UInt8]) {
        piece.text.withBytes { text in
            var start = range.lowerBound
            for index in piece.blockIndices(in: range) {
                let end = text[start..<range.upperBound].firstIndex(of: .placeholder).map { start + $0 } ?? start
                output.append(text[start..<end])
                write(piece.blocks[index], to: &output)
                start = end + 1
            }
            output.append(text[start..<range.upperBound])
        }
    }

    private static func write(_ block: Block, to output: inout [UInt8]) {
        guard block.kind.isContainer else { return output += block.joined.text }
        output.append(block.kind == .array ? .arrayStart : .objectStart)
        let start = output.count
        block.rope.forEach { chunk in
            guard chunk.count > 0 else { return }
            if output.count > start { output.append(.comma) }
            let piece = chunk.unpacked
            write(1..<piece.text.count - 1, of: piece, to: &output)
        }
        output.append(block.kind == .array ? .arrayEnd : .objectEnd)
    }

    // MARK: Comparing

    /// Members may have any order.
    ///
    /// - Parameter mixesNumbers: whether 2 equals 2.0.
    func isEqual(to other: JSONNode, mixesNumbers: Bool) -> Bool {
        let (kind, otherKind) = (kind, other.kind)
        if kind != otherKind || kind == .number {
            guard mixesNumbers || kind == otherKind, let one = number, let other = other.number else { return false }
            return one.double == other.double
        }
        switch kind {
        case .string: return withEscapedString { one in other.withEscapedString { one.isEqual(to: $0) } }
        case .array:
            return count == other.count
                && zip(children, other.children).allSatisfy { $0.isEqual(to: $1, mixesNumbers: mixesNumbers) }
        case .object:
            return count == other.count
                && children.allSatisfy {
                    other.child(.name($0.name))?.isEqual(to: $0, mixesNumbers: mixesNumbers) == true
                }
        default: return withText { one in other.withText { one.isEqual(to: $0) } }
        }
    }

    /// Only two numbers or two strings have an order.
    func isLess(than other: JSONNode) -> Bool {
        if let one = number, let other = other.number { return one.isLess(than: other) }
        return kind == .string && other.kind == .string && withString { one in other.withString { one.precedes($0) } }
    }
}
