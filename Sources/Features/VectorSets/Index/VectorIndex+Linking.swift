// Chooses the links of a new node, and mends the graph around a removed one.
//
// A link is *covered* if its node can be reached through a nearer link. Links that are not covered lead in different
// directions, and keep clusters connected. So they are added first and dropped last.

internal import ApusProtocol

extension VectorIndex {
    /// A node keeps this many links, as long as there are enough other nodes.
    private var leastLinkCount: Int { linkCount / 2 }

    /// Adds a vector as the node `count`.
    ///
    /// - Parameter efConstruction: the number of near nodes among which its links are chosen.
    mutating func insert(_ record: Bytes, level: Int, efConstruction: Int) {
        var candidates: [(level: Int, nearest: [Neighbor])] = []
        if count > 0 {
            var start = descend(towards: record, to: level)
            for lower in (0...min(level, layers.count - 1)).reversed() {
                let nearest = search(for: record, from: start, in: lower, ef: max(efConstruction, linkCount))
                candidates.append((lower, nearest))
                start = nearest[0]
            }
        }
        let node = append(record, level: level)
        for (lower, nearest) in candidates { connect(node, in: lower, to: nearest) }
    }

    /// Removes a node. The last node takes its number.
    mutating func remove(_ node: Int) {
        for level in 0...level(of: node) {
            let former = links(of: node, in: level).map { neighbor($0, of: vectors[node]) }.sorted().map(\.node)
            for other in former { unlink(node, other, in: level) }
            linkInPairs(former, in: level)
            for other in former { reconnect(other, in: level, near: former) }
        }
        removeUnlinked(node)
    }

    /// Gives a node that has too few links new ones: to the nodes `near`, or to their links.
    mutating func reconnect(_ node: Int, in level: Int, near: [Int]) {
        let present = links(of: node, in: level)
        guard present.count < leastLinkCount else { return }
        let others = Set(near + near.flatMap { links(of: $0, in: level) }).subtracting(present + [node])
        connect(node, in: level, to: others.map { neighbor($0, of: vectors[node]) }.sorted())
    }

    /// Links each node to the nearest other one. The last nodes choose first, because their lost links were the longest.
    private mutating func linkInPairs(_ nodes: [Int], in level: Int) {
        var single = nodes
        while let node = single.popLast() {
            let present = links(of: node, in: level)
            let others = single.lazy.filter { !present.contains($0) }
            guard let other = others.map({ [self] in neighbor($0, of: vectors[node]) }).min()?.node else { continue }
            link(node, other, in: level)
            single.removeAll { $0 == other }
        }
    }

    /// - Parameter candidates: nodes to which `node` has no link, the nearest first.
    private mutating func connect(_ node: Int, in level: Int, to candidates: [Neighbor]) {
        var linked = links(of: node, in: level).map { neighbor($0, of: vectors[node]) }
        var passed: [Neighbor] = []
        for candidate in candidates where linked.count < linkCount {
            if !isCovered(candidate, by: linked[...]), link(node, to: candidate, in: level, insisting: false) {
                linked.append(candidate)
            } else {
                passed.append(candidate)
            }
        }
        var count = linked.count
        for candidate in passed.prefix(2 * linkCount) where count < leastLinkCount {
            if link(node, to: candidate, in: level, insisting: true) { count += 1 }
        }
    }

    /// - Parameter nearer: links with their distances from the same node as `link`.
    private func isCovered(_ link: Neighbor, by nearer: ArraySlice<Neighbor>) -> Bool {
        nearer.contains { other in
            let between = distance(link.node, other.node)
            // Of several equal vectors, one is enough.
            return between < link.distance || between == link.distance && between == other.distance
        }
    }

    /// Links a node that has room to a candidate. A full candidate must drop a link, which may be this new one.
    ///
    /// - Parameter insisting: whether the candidate must drop another link, if it can.
    private mutating func link(_ node: Int, to candidate: Neighbor, in level: Int, insisting: Bool) -> Bool {
        if isFull(candidate.node, in: level) {
            let newcomer = Neighbor(node, candidate.distance)
            guard let dropped = weakestLink(of: candidate.node, with: newcomer, in: level, insisting: insisting),
                dropped != node
            else { return false }
            unlink(candidate.node, dropped, in: level)
        }
        link(node, candidate.node, in: level)
        return true
    }

    /// Returns the farthest covered link, or else the farthest one. A node with few links keeps them.
    private func weakestLink(of node: Int, with newcomer: Neighbor, in level: Int, insisting: Bool) -> Int? {
        let present = links(of: node, in: level)
        for other in present { vectors.prefetch(other) }
        let all = (present.map { neighbor($0, of: vectors[node]) } + [newcomer]).sorted()
        var farthest: Int?
        for position in all.indices.reversed() {
            let other = all[position].node
            guard other == newcomer.node ? !insisting : links(of: other, in: level).count > leastLinkCount else {
                continue
            }
            if isCovered(all[position], by: all[..<position]) { return other }
            farthest = farthest ?? other
            if position < all.count - 16 { break }  // Limits the time, which grows with the square of the links.
        }
        guard farthest == nil, links(of: newcomer.node, in: level).isEmpty else { return farthest }
        // Without any link, the newcomer could not be found.
        return all.last { $0 != newcomer && links(of: $0.node, in: level).count > 1 }?.node
    }

    private mutating func link(_ node: Int, _ other: Int, in level: Int) {
        addLink(from: node, to: other, in: level)
        addLink(from: other, to: node, in: level)
    }

    private mutating func unlink(_ node: Int, _ other: Int, in level: Int) {
        removeLink(from: node, to: other, in: level)
        removeLink(from: other, to: node, in: level)
    }
}
