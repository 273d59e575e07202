// Lets other features use the graph of a vector set, with a measure of their own.

package import ApusProtocol

/// Its nodes are the numbers from 0 to `count` − 1. A copy shares the memory of the original.
package struct VectorGraph: Sendable {
    private var index: VectorIndex
    /// Whether it only stores the vectors, and links none.
    package let isFlat: Bool

    /// - Parameter linkCount: the M of HNSW; nil for no links.
    package init(_ measure: VectorMeasure, linkCount: Int?) {
        index = VectorIndex(VectorSpace(measure), linkCount: linkCount.map { max(2, $0) } ?? 1)
        isFlat = linkCount == nil
    }

    package var count: Int { index.count }
    package var usedBytes: Int { index.usedBytes }

    /// The record is valid until the graph changes or ends.
    package subscript(node: Int) -> Bytes { index.vectors[node] }

    /// Adds the node `count`.
    ///
    /// - Parameter hash: chooses the level. Its bits must be evenly distributed.
    package mutating func insert(_ record: Bytes, hash: UInt64, efConstruction: Int) {
        if isFlat {
            _ = index.append(record, level: 0)
        } else {
            index.insert(record, level: index.level(forHash: hash), efConstruction: efConstruction)
        }
    }

    /// Removes a node. The last node takes its number.
    package mutating func remove(_ node: Int) { if isFlat { index.removeUnlinked(node) } else { index.remove(node) } }

    /// Returns about the `count` nearest nodes that `accepts` keeps, the nearest first. The graph must have links.
    ///
    /// - Returns: nil if a search with `accepts` would expand more than `stepLimit` nodes.
    package func nearest(to query: Bytes, count: Int, ef: Int, stepLimit: Int, where accepts: ((Int) -> Bool)?)
        -> [Int]?
    {
        guard let accepts else {
            let start = index.descend(towards: query, to: 0)
            return index.search(for: query, from: start, in: 0, ef: ef).prefix(count).map(\.node)
        }
        let result = index.search(for: query, count: count, ef: ef, stepLimit: stepLimit, where: accepts)
        return result.isComplete ? result.found.map(\.node) : nil
    }

    // MARK: Saving and restoring

    package func level(of node: Int) -> Int { index.level(of: node) }
    package func links(of node: Int, in level: Int) -> [Int] { Array(index.links(of: node, in: level)) }

    /// Adds the node `count` without links. Returns false if there is no such level.
    package mutating func restore(_ record: Bytes, level: Int) -> Bool {
        guard (0...VectorIndex.greatestLevel).contains(level) else { return false }
        _ = index.append(record, level: level)
        return true
    }

    /// Links the last node, which must have the level, to an earlier one. Returns false if that cannot be.
    package mutating func restoreLink(to other: Int, in level: Int) -> Bool {
        let node = count - 1
        guard other < node, level == 0 || index.level(of: other) >= level, !index.isFull(node, in: level),
            !index.isFull(other, in: level), !index.links(of: node, in: level).contains(other)
        else { return false }
        index.addLink(from: node, to: other, in: level)
        index.addLink(from: other, to: node, in: level)
        return true
    }

    /// Gives new links to a restored node that has lost too many.
    package mutating func mend(_ node: Int) {
        guard index.links(of: node, in: 0).count < index.linkCount / 2 else { return }
        let near = nearest(to: index.vectors[node], count: 16, ef: 64, stepLimit: .max, where: nil) ?? []
        index.reconnect(node, in: 0, near: near)
    }
}
