// Moves the nodes of an ordered tree, and what its elements point to, out of chunks that are being defragmented.

extension OrderedTree {
    /// Moves nodes out of chunks that are being defragmented, beginning with the leaf that contains the element `rank`.
    /// Stops when `budget` is spent.
    ///
    /// - Parameter evacuate: moves what an element points to. Returns the changed element, or nil if it is unchanged.
    /// - Returns: whether the end was reached.
    mutating func evacuateSlice(
        from rank: inout Int,
        budget: inout Int,
        memory: Memory,
        _ evacuate: ((Element) -> Element?)? = nil
    ) -> Bool {
        while rank < count {
            guard budget > 0 else { return false }
            var path = path(toRank: rank)
            evacuateNodes(on: &path, memory: memory)
            let leafCount = path.leaf.count
            rank += leafCount - path.index
            budget -= 1
            guard let evacuate else { continue }
            for index in 0..<leafCount {
                path.indices[0] = index
                guard let moved = evacuate(path.leaf[index]) else { continue }
                path.leaf[index] = moved
                noteChanged(at: path)
            }
            budget -= leafCount
        }
        return true
    }

    /// Moves the leaf, and the nodes above for which it is the first leaf. So an inner node is not examined again for
    /// each of its leaves.
    private mutating func evacuateNodes(on path: inout Path, memory: Memory) {
        // Parents are moved first, so that a child's new address is written into the parent's final block.
        for level in stride(from: height, through: 1, by: -1) {
            let isFirst = (1...level).allSatisfy { path.childIndex(at: $0) == 0 }
            guard isFirst, let node = unsafe path.nodes[level] else { continue }
            unsafe memory.evacuate(node, byteCount: Inner.byteCount) { unsafe replaceNode(level, on: &path, with: $0) }
        }
        let leaf = path.leaf
        unsafe memory.evacuate(leaf.base, byteCount: Leaf.byteCount) { base in
            let moved = unsafe Leaf(base: base)
            leaf.previous?.next = moved
            leaf.next?.previous = moved
            unsafe replaceNode(0, on: &path, with: base)
        }
    }

    /// Updates the pointer to a node of `path` after the node was moved to the address `node`.
    @unsafe
    private mutating func replaceNode(_ level: Int, on path: inout Path, with node: UnsafeMutableRawPointer) {
        unsafe path.nodes[level] = node
        if level == height {
            unsafe root = node
        } else {
            unsafe path.inner(level + 1).setChild(node, at: path.childIndex(at: level + 1))
        }
    }
}
