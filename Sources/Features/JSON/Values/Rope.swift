// A sequence of chunks as a B-tree, which finds a chunk by the sum of the weights before it.

/// A copy takes constant time. The first change after it copies one path of the tree.
///
/// Invariant: a node has chunks or branches, but not both. No branch is empty.
struct Rope: Sendable {
    struct Totals: Equatable {
        var weight = 0
        var size = 0
        var usedBytes = 0

        fileprivate mutating func add(_ other: Totals, times sign: Int = 1) {
            weight += sign * other.weight
            size += sign * other.size
            usedBytes += sign * other.usedBytes
        }
    }

    private var chunks: [RopeChunk] = []
    private var branches: [Rope] = []
    private(set) var totals = Totals()

    private static var greatestWidth: Int { 32 }

    init(_ chunks: [RopeChunk]) {
        self.init(chunks: chunks, branches: [])
        while width > Self.greatestWidth { self = Rope(chunks: [], branches: parts) }
    }

    private init(chunks: [RopeChunk], branches: [Rope]) {
        self.chunks = chunks
        self.branches = branches
        for chunk in chunks { totals.add(chunk.totals) }
        for branch in branches { totals.add(branch.totals) }
    }

    /// Returns the chunk that has a position, and the position within it. The end belongs to the last chunk.
    func chunk(at position: Int) -> (chunk: RopeChunk, offset: Int) {
        let (index, offset) = locate(position)
        return branches.isEmpty ? (chunks[index], offset) : branches[index].chunk(at: offset)
    }

    func forEach(_ body: (RopeChunk) -> Void) {
        chunks.forEach(body)
        for branch in branches { branch.forEach(body) }
    }

    /// Lets `body` change the chunk that has a position. If it returns chunks, these replace that one.
    mutating func edit(at position: Int, _ body: (inout RopeChunk, _ offset: Int) -> [RopeChunk]?) {
        descend(to: position, body)
        while width > Self.greatestWidth { self = Rope(chunks: [], branches: parts) }
        while branches.count == 1 { self = branches[0] }
    }

    /// Frees chunks from the end, and returns whether none is left. The rope is useless afterwards.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while !branches.isEmpty, branches[branches.count - 1].freeSlice(budget: &budget) { branches.removeLast() }
        while budget > 0, !chunks.isEmpty, chunks[chunks.count - 1].piece.freeSlice(budget: &budget) {
            chunks.removeLast()
            budget -= 1
        }
        return width == 0
    }

    func checkInvariants() {
        precondition(chunks.isEmpty || branches.isEmpty, "a node of a rope has chunks and branches")
        precondition(Rope(chunks: chunks, branches: branches).totals == totals, "the totals of a rope are wrong")
        for branch in branches { branch.checkInvariants() }
    }

    private var width: Int { chunks.count + branches.count }

    /// The children in groups of about equal width.
    private var parts: [Rope] {
        let count = width / Self.greatestWidth + 1
        return (0..<count).map { part in
            let range = width * part / count..<width * (part + 1) / count
            return branches.isEmpty
                ? Rope(chunks: Array(chunks[range]), branches: []) : Rope(chunks: [], branches: Array(branches[range]))
        }
    }

    private func locate(_ position: Int) -> (index: Int, offset: Int) {
        var offset = position
        for index in 0..<width - 1 {
            let weight = branches.isEmpty ? chunks[index].weight : branches[index].totals.weight
            if offset < weight { return (index, offset) }
            offset -= weight
        }
        return (width - 1, offset)
    }

    private mutating func descend(to position: Int, _ body: (inout RopeChunk, Int) -> [RopeChunk]?) {
        let (index, offset) = locate(position)
        if branches.isEmpty {
            totals.add(chunks[index].totals, times: -1)
            guard let replacement = body(&chunks[index], offset) else { return totals.add(chunks[index].totals) }
            for chunk in replacement { totals.add(chunk.totals) }
            return chunks.splice(index..<index + 1, with: replacement)
        }
        totals.add(branches[index].totals, times: -1)
        branches[index].descend(to: offset, body)
        totals.add(branches[index].totals)
        if branches[index].width == 0 {
            branches.remove(at: index)
        } else if branches[index].width > Self.greatestWidth {
            branches.splice(index..<index + 1, with: branches[index].parts)
        }
    }
}

extension RopeChunk {
    fileprivate var totals: Rope.Totals { Rope.Totals(weight: weight, size: size, usedBytes: usedBytes) }
}
