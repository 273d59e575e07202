// Vectors in a graph that leads to the nearest ones. The index knows no keys and no names: its nodes are the numbers
// from 0 to `count` − 1.
//
// Every node is in the lowest layer, and about one in M of a layer's nodes is in the layer above, too. A search descends
// through the layers. Source: HNSW (Malkov, Yashunin 2016).
//
// Unlike in the paper, each link has its reverse. So a node can be removed at once, and Redis accepts the graph.
//
// Each operation depends only on the vectors, the levels, and the order of nodes and of links. A file keeps all of
// these. So a replica that gets the same commands has the same graph.

internal import ApusKeyspace
internal import ApusProtocol

/// A copy shares the chunks of the vectors and layers.
struct VectorIndex {
    let space: VectorSpace
    /// M: the most links of a node in an upper layer. In the lowest, it has twice as many.
    let linkCount: Int
    private(set) var vectors: Records
    private(set) var layers: [Layer] = []
    /// The lowest node of the top layer, where searches begin.
    private(set) var entry = 0

    /// A larger M does not improve searches, and would let a small payload claim much memory.
    static let greatestLinkCount = 64
    static let greatestLevel = 16
    static let greatestCount = Int(UInt32.max) - 1

    init(_ space: VectorSpace, linkCount: Int) {
        (self.space, self.linkCount) = (space, min(linkCount, Self.greatestLinkCount))
        vectors = Records(stride: space.recordByteCount, chunkByteCount: 128 << 10)
    }

    var count: Int { vectors.count }
    var usedBytes: Int { layers.reduce(vectors.usedBytes + layers.usedBytes) { $0 + $1.usedBytes } }

    /// The highest layer that has the node.
    func level(of node: Int) -> Int {
        var (level, row) = (0, node)
        while let above = layers[level].row(above: row) { (level, row) = (level + 1, above) }
        return level
    }

    /// The level for a new node, from a hash whose bits are evenly distributed.
    func level(forHash hash: UInt64) -> Int {
        var (level, bound) = (0, UInt64.max / UInt64(linkCount))
        while hash < bound, level < Self.greatestLevel { (level, bound) = (level + 1, bound / UInt64(linkCount)) }
        return level
    }

    @inline(__always)
    func links(of node: Int, in level: Int) -> Layer.Links { layers[level].links(ofRow: row(of: node, in: level)) }

    func isFull(_ node: Int, in level: Int) -> Bool { links(of: node, in: level).count == layers[level].capacity }

    @inline(__always)
    func neighbor(_ node: Int, of query: Bytes) -> Neighbor { Neighbor(node, space.distance(query, vectors[node])) }

    @inline(__always)
    func distance(_ node: Int, _ other: Int) -> Float { space.distance(vectors[node], vectors[other]) }

    @inline(__always)
    private func row(of node: Int, in level: Int) -> Int {
        var row = node
        for lower in 0..<level {
            guard let above = layers[lower].row(above: row) else { preconditionFailure("the layer lacks the node") }
            row = above
        }
        return row
    }

    // MARK: Nodes and links

    /// Adds a node without links, and returns it.
    mutating func append(_ record: Bytes, level: Int) -> Int {
        let node = count
        vectors.append()
        vectors.set(node, to: record)
        if level >= layers.count { entry = node }
        while layers.count <= level { layers.append(Layer(capacity: layers.isEmpty ? 2 * linkCount : linkCount)) }
        var row = layers[0].append(node: node)
        for lower in 0..<level {
            let above = layers[lower + 1].append(node: node)
            layers[lower].set(rowAbove: above, ofRow: row)
            row = above
        }
        return node
    }

    /// Replaces a vector by one with the same direction.
    mutating func rescale(_ node: Int, to record: Bytes) { vectors.set(node, to: record) }

    /// Removes a node that has no links. The last node takes its number.
    mutating func removeUnlinked(_ node: Int) {
        for level in (1..<level(of: node) + 1).reversed() {
            let (row, below) = (row(of: node, in: level), row(of: node, in: level - 1))
            layers[level].remove(row: row)
            layers[level - 1].set(rowAbove: nil, ofRow: below)
            guard row < layers[level].rowCount else { continue }
            let moved = self.row(of: layers[level].node(ofRow: row), in: level - 1)
            layers[level - 1].set(rowAbove: row, ofRow: moved)
        }
        if node != count - 1 { renumber(count - 1, as: node) }
        layers[0].remove(row: node)
        vectors.remove(at: node)
        while layers.last?.rowCount == 0 { layers.removeLast() }
        entry = lowestTopNode
    }

    private var lowestTopNode: Int {
        guard layers.count > 1, let top = layers.last else { return 0 }
        return (0..<top.rowCount).reduce(.max) { min($0, top.node(ofRow: $1)) }
    }

    private mutating func renumber(_ node: Int, as number: Int) {
        for level in 0...level(of: node) {
            for other in Array(links(of: node, in: level)) {
                let row = row(of: other, in: level)
                layers[level].replace(link: node, by: number, inRow: row)
            }
            let row = row(of: node, in: level)
            layers[level].set(node: number, ofRow: row)
        }
    }

    /// Adds one direction of a link. The node must have room.
    mutating func addLink(from node: Int, to other: Int, in level: Int) {
        let row = row(of: node, in: level)
        layers[level].add(link: other, toRow: row)
    }

    mutating func removeLink(from node: Int, to other: Int, in level: Int) {
        let row = row(of: node, in: level)
        layers[level].remove(link: other, fromRow: row)
    }

    /// Frees about `budget` blocks. Returns whether none is left. The index must not be used afterwards.
    mutating func freeSlice(budget: inout Int) -> Bool {
        while !layers.isEmpty, layers[layers.count - 1].freeSlice(budget: &budget) { layers.removeLast() }
        return layers.isEmpty && vectors.freeSlice(budget: &budget)
    }

    func checkInvariants() {
        precondition(entry == lowestTopNode && layers.first?.rowCount ?? 0 == count, "the layers lack a node")
        for (level, layer) in layers.enumerated() {
            for row in 0..<layer.rowCount {
                let (node, linked) = (layer.node(ofRow: row), layer.links(ofRow: row))
                precondition(self.row(of: node, in: level) == row, "a node does not lead to its row")
                precondition(Set(linked + [node]).count == linked.count + 1, "a link is repeated")
                precondition(linked.allSatisfy { links(of: $0, in: level).contains(node) }, "a link has no reverse")
            }
        }
    }
}
