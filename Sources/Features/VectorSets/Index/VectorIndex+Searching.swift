// Finds the nearest nodes of a query: in the graph, or by comparing it with all vectors.

internal import ApusProtocol

extension VectorIndex {
    /// Returns the `count` nearest nodes that `accepts` keeps, the nearest first. Takes linear time.
    func scan(for query: Bytes, count wanted: Int, where accepts: ((Int) -> Bool)? = nil) -> [Neighbor] {
        var nearest = Nearest(limit: wanted)
        for node in 0..<count where accepts?(node) ?? true { nearest.offer(neighbor(node, of: query)) }
        return nearest.sorted
    }

    /// Returns the nearest node of `level` that a greedy descent from the top finds.
    func descend(towards query: Bytes, to level: Int) -> Neighbor {
        var nearest = neighbor(entry, of: query)
        for upper in stride(from: layers.count - 1, to: level, by: -1) {
            var former: Neighbor
            repeat {
                former = nearest
                let linked = links(of: former.node, in: upper)
                for node in linked { vectors.prefetch(node) }
                for node in linked { nearest = min(nearest, neighbor(node, of: query)) }
            } while nearest != former
        }
        return nearest
    }

    /// Returns the `ef` nearest nodes that a search of one layer finds, the nearest first.
    func search(for query: Bytes, from start: Neighbor, in level: Int, ef: Int) -> [Neighbor] {
        var (frontier, visits, nearest) = (Frontier(start), Visits(start, nodeCount: count), Nearest(limit: ef))
        nearest.offer(start)
        while let next = frontier.popFirst(), next <= nearest.bound {
            visits.forEachNewLink(of: next.node, in: level, self) { node in
                let found = neighbor(node, of: query)
                guard found < nearest.bound else { return }
                nearest.offer(found)
                frontier.insert(found)
                if level == 0 { layers[0].prefetch(row: node) }
            }
        }
        return nearest.sorted
    }

    /// Returns the `count` nearest nodes that `accepts` keeps. The search passes through the other nodes, and goes on
    /// until it has enough, so a rare condition does not lower its recall.
    ///
    /// - Returns: the nodes, and whether the search has ended before it had expanded `stepLimit` nodes.
    func search(
        for query: Bytes,
        count wanted: Int,
        ef: Int,
        stepLimit: Int,
        where accepts: (Int) -> Bool
    ) -> (found: [Neighbor], isComplete: Bool) {
        let start = descend(towards: query, to: 0)
        var (frontier, visits) = (Frontier(start), Visits(start, nodeCount: count))
        // Collecting `ef` rare matches takes long and gains little. So the search also ends when it has expanded
        // many nodes that are farther than the best ones.
        var (matches, best) = (Nearest(limit: ef), Nearest(limit: wanted))
        var (stepCount, farStepCount) = (0, 0)
        while stepCount < stepLimit, farStepCount < 4 * ef, let next = frontier.popFirst(), next <= matches.bound {
            stepCount += 1
            if next > best.bound { farStepCount += 1 }
            if accepts(next.node) {
                matches.offer(next)
                best.offer(next)
            }
            if let later = frontier.first { layers[0].prefetch(row: later.node) }
            visits.forEachNewLink(of: next.node, in: 0, self) { node in
                if case let found = neighbor(node, of: query), found < matches.bound { frontier.insert(found) }
            }
        }
        return (best.sorted, stepCount < stepLimit)
    }
}

/// The nodes that a search has seen.
private struct Visits {
    /// A bit for each node.
    private var bits: [UInt64]
    /// Has room for the links of a node.
    private var found = InlineArray<128, UInt32>(repeating: 0)

    init(_ start: Neighbor, nodeCount: Int) {
        bits = Array(repeating: 0, count: nodeCount / 64 + 1)
        bits[start.node >> 6] = 1 &<< start.node
    }

    /// Visits the links of a node that were not seen before. Their vectors are prefetched together, so that the waits
    /// for memory overlap.
    @inline(__always)
    mutating func forEachNewLink(of node: Int, in level: Int, _ index: VectorIndex, _ body: (Int) -> Void) {
        var count = 0
        // A branch on the bit could not be predicted.
        for other in index.links(of: node, in: level) {
            let word = bits[other &>> 6]
            bits[other &>> 6] = word | 1 &<< other
            found[count] = UInt32(truncatingIfNeeded: other)
            count &+= Int(truncatingIfNeeded: ~word &>> other & 1)
        }
        for position in 0..<count { index.vectors.prefetch(Int(found[position])) }
        for position in 0..<count { body(Int(found[position])) }
    }
}
