// A JSON value as canonical text, in which each large part is a placeholder for a block.

internal import ApusKeyspace
internal import ApusProtocol

/// Invariant: the placeholders in `text` and the `blocks` correspond in their order.
///
/// A normalized piece is small, or is one placeholder. So reading or changing it touches little memory.
struct Piece: Sendable {
    var text: [UInt8] = []
    var blocks: [Block] = []

    /// A larger value becomes a block.
    static var greatestSize: Int { 1536 }

    /// Returns a measure for the cost of changing a piece.
    static func size(textCount: Int, blockCount: Int) -> Int { textCount &+ 64 &* blockCount }

    var size: Int { Self.size(textCount: text.count, blockCount: blocks.count) }
    var isBlock: Bool { text[0] == .placeholder }
    var node: JSONNode { JSONNode(self, at: text.indices) }
    var usedBytes: Int { blocks.reduce(text.usedBytes + blocks.usedBytes) { $0 + $1.usedBytes } }

    /// Moves a large value into a block, and a small one out of it.
    mutating func normalize() {
        if !isBlock {
            if size > Self.greatestSize { self = Piece(Block(self)) }
        } else if blocks[0].size < Self.greatestSize / 2 {
            self = blocks[0].joined
        }
    }

    /// Returns which blocks belong to a range of the text.
    func blockIndices(in range: Range<Int>) -> Range<Int> {
        guard !blocks.isEmpty else { return 0..<0 }
        return text.withBytes { text in
            let first = text[0..<range.lowerBound].placeholderCount
            return first..<first + text[range].placeholderCount
        }
    }

    subscript(range: Range<Int>) -> Piece {
        Piece(text: Array(text[range]), blocks: blocks.isEmpty ? [] : Array(blocks[blockIndices(in: range)]))
    }

    mutating func append(_ other: Piece) {
        text += other.text
        blocks += other.blocks
    }

    mutating func replace(_ range: Range<Int>, with other: Piece) {
        if !blocks.isEmpty || !other.blocks.isEmpty {
            blocks.replaceSubrange(blockIndices(in: range), with: other.blocks)
        }
        text.splice(range, with: other.text)
    }

    mutating func removeSuffix(from start: Int, firstBlock: Int) -> Piece {
        defer {
            text.removeSubrange(start...)
            blocks.removeSubrange(firstBlock...)
        }
        return Piece(text: Array(text[start...]), blocks: Array(blocks[firstBlock...]))
    }

    /// Frees blocks from the end, and returns whether none is left. The piece is useless afterwards.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while !blocks.isEmpty, blocks[blocks.count - 1].freeSlice(budget: &budget) { blocks.removeLast() }
        return blocks.isEmpty
    }
}

extension Piece {
    init(_ block: Block) { self.init(text: [.placeholder], blocks: [block]) }
    init(canonical text: String) { self.init(text: Array(text.utf8)) }

    init(_ number: Number) {
        self.init()
        text.append(number: number)
    }
}

extension Array {
    /// Like `replaceSubrange`, but without doubling the capacity.
    mutating func splice(_ range: Range<Int>, with elements: [Element]) {
        guard elements.count != range.count else { return replaceSubrange(range, with: elements) }
        reserveCapacity(count - range.count + elements.count)
        replaceSubrange(range, with: elements)
        if count < capacity / 2 { fitCapacity() }
    }

    /// Moves the elements to a smaller allocation, if there is one for them.
    mutating func fitCapacity() {
        guard allocatedBytes(for: 32 + count * MemoryLayout<Element>.stride) < usedBytes else { return }
        var fitted: [Element] = []
        fitted.reserveCapacity(count)
        fitted += self
        self = fitted
    }
}
