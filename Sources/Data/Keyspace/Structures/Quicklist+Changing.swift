// Inserts, replaces and removes elements of a long list. Nodes are filled, split, joined and compressed.

internal import ApusProtocol

extension Quicklist {
    // MARK: The ends

    func push(_ text: Bytes, at end: ListEnd, limit: ListNodeLimit, memory: Memory) {
        let element = ListpackElement(text)
        let outermost = end == .head ? 0 : nodeCount - 1
        if nodeCount > 0, hasRoom(in: outermost, for: element, limit) {
            return changePack(outermost, by: 1) { $0.push(element, at: end, memory: memory) }
        }
        let index = end == .head ? 0 : nodeCount
        insert(makeNode(text, element, limit, memory), at: index, memory)
        updateCompression(index..<index + 1, memory)
    }

    /// Lends the first or last element to `body`, and then removes it. The list must not be empty.
    @inline(__always)
    func pop(at end: ListEnd, limit: ListNodeLimit, memory: Memory, _ body: (StringValue) -> Void) {
        let outermost = end == .head ? 0 : nodeCount - 1
        guard self[outermost].count > 1 else {
            body(element(at: end))
            removeNodes(outermost..<outermost + 1, memory)
            return updateCompression(0..<0, memory)
        }
        let isSmall = changePack(outermost, by: -1) { pack in
            pack.pop(at: end, memory: memory, body)
            return pack.hasRoom(for: 0, inFull: limit.byteCount / 2)
        }
        // The next node, which may not be cached, is read only if the two might be joined.
        if isSmall, nodeCount > 1, joinNext(to: end == .head ? 0 : nodeCount - 2, limit, memory) {
            updateCompression(0..<0, memory)
        }
    }

    /// Appends a node with the elements of `pack`. The list becomes the owner of `pack`.
    func append(adopting pack: Listpack, memory: Memory) {
        insert(ListNode(pack, count: pack.count), at: nodeCount, memory)
        updateCompression(nodeCount - 1..<nodeCount, memory)
    }

    // MARK: Any position

    /// Inserts `text` before the element at `index`, or at the tail.
    func insert(_ text: Bytes, at index: Int, limit: ListNodeLimit, memory: Memory) {
        guard index > 0 else { return push(text, at: .head, limit: limit, memory: memory) }
        guard index < count else { return push(text, at: .tail, limit: limit, memory: memory) }
        let element = ListpackElement(text)
        var (node, position) = locate(index)
        if position > 0 {
            expand(node, memory)
            if !hasRoom(in: node, for: element, limit) {
                split(node, at: position, memory)
                (node, position) = (node + 1, 0)
            }
        }
        // The position before the first element of a node is also after the last element of the previous node.
        if position == 0, node > 0 {
            expand(node - 1, memory)
            if hasRoom(in: node - 1, for: element, limit) { (node, position) = (node - 1, self[node - 1].count) }
        }
        expand(node, memory)
        if hasRoom(in: node, for: element, limit) {
            changePack(node, by: 1) { $0.insert(element, beforeIndex: position, memory: memory) }
        } else {
            insert(makeNode(text, element, limit, memory), at: node, memory)
        }
        join(around: node, limit, memory)
    }

    /// Replaces the element at `index` by `text`.
    func replace(at index: Int, with text: Bytes, limit: ListNodeLimit, memory: Memory) {
        let element = ListpackElement(text)
        let (node, position) = locate(index)
        expand(node, memory)
        defer { updateCompression(node..<node + 1, memory) }
        if self[node].kind == .listpack, !limit.isExceeded(by: element) {
            let pack = self[node].pack
            guard let offset = pack.offset(ofIndex: position) else { preconditionFailure("a node has a wrong count") }
            let growth = element.byteCount(in: .full) - pack.fullByteCount(at: offset)
            if growth <= 0 || pack.hasRoom(for: growth, inFull: limit.byteCount) {
                return changePack(node, by: 0) { $0.exchange(at: offset, with: element, memory: memory) }
            }
        }
        remove(index..<index + 1, limit: limit, memory: memory)
        insert(text, at: index, limit: limit, memory: memory)
    }

    /// Removes the elements in `range`. Nodes that are removed completely are not decoded.
    func remove(_ range: Range<Int>, limit: ListNodeLimit, memory: Memory) {
        guard !range.isEmpty else { return }
        var (node, position) = locate(range.lowerBound)
        var left = range.count
        if position > 0 {
            let taken = min(left, self[node].count - position)
            removeElements(position..<position + taken, ofNode: node, memory)
            left -= taken
            node += 1
        }
        let firstWhole = node
        while left > 0, left >= self[node].count {
            left -= self[node].count
            node += 1
        }
        removeNodes(firstWhole..<node, memory)
        if left > 0 { removeElements(0..<left, ofNode: firstWhole, memory) }
        join(around: firstWhole, limit, memory)
    }

    /// Removes up to `most` elements that are equal to `sought`, starting at the head or at the tail. Returns their
    /// number.
    func remove(
        _ sought: SearchText,
        atMost most: Int,
        backwards: Bool,
        limit: ListNodeLimit,
        memory: Memory
    ) -> Int {
        var removed = 0
        var node = backwards ? nodeCount - 1 : 0
        while removed < most, node >= 0, node < nodeCount {
            let present = self[node].count
            let taken = removeMatches(of: sought, atMost: most - removed, backwards: backwards, inNode: node, memory)
            removed += taken
            let isGone = taken == present
            if isGone { removeNodes(node..<node + 1, memory) }
            node += backwards ? -1 : isGone ? 0 : 1
        }
        guard removed > 0 else { return 0 }
        var index = 0
        while index < nodeCount - 1 {
            if !joinNext(to: index, limit, memory) { index += 1 }
        }
        updateCompression(0..<nodeCount, memory)
        return removed
    }
}

// MARK: - Inside a node

extension Quicklist {
    private func makeNode(
        _ text: Bytes,
        _ element: ListpackElement,
        _ limit: ListNodeLimit,
        _ memory: Memory
    ) -> ListNode {
        if limit.isExceeded(by: element) { return ListNode(copying: text, memory: memory) }
        var pack = Listpack(.bare, memory: memory)
        pack.push(element, at: .tail, memory: memory)
        return ListNode(pack, count: 1)
    }

    private func hasRoom(in index: Int, for element: ListpackElement, _ limit: ListNodeLimit) -> Bool {
        let node = self[index]
        return node.kind == .listpack && limit.hasRoom(in: node.pack, count: node.count, for: element)
    }

    private func removeElements(_ range: Range<Int>, ofNode index: Int, _ memory: Memory) {
        expand(index, memory)
        changePack(index, by: -range.count) { $0.removeElements(range, memory: memory) }
    }

    /// - Returns: the number of removed elements. If that is all of them, the node stays as it is, and the caller must
    ///   remove it.
    private func removeMatches(
        of sought: SearchText,
        atMost most: Int,
        backwards: Bool,
        inNode index: Int,
        _ memory: Memory
    ) -> Int {
        var found = 0
        let start = backwards ? self[index].count - 1 : 0
        self[index].withContent { content in
            switch content {
            case .listpack(let pack):
                _ = pack.visit(from: start, backwards: backwards) { element in
                    if sought.isEqual(to: element) { found += 1 }
                    return found < most
                }
            case .element(let bytes): found = sought.isEqual(to: .bytes(bytes)) ? 1 : 0
            }
        }
        guard found > 0, found < self[index].count else { return found }
        expand(index, memory)
        changePack(index, by: -found) {
            _ = $0.remove(sought, atMost: found, backwards: backwards, memory: memory)
        }
        return found
    }

    /// Splits a node into two. The second one begins with the element at `position`.
    private func split(_ index: Int, at position: Int, _ memory: Memory) {
        let count = self[index].count - position
        let tail = changePack(index, by: -count) { $0.split(at: position, memory: memory) }
        insert(ListNode(tail, count: count), at: index + 1, memory)
    }
}

// MARK: - Nodes that are too small

extension Quicklist {
    /// Joins the node at `index` with its neighbours if they are small, and compresses these nodes if necessary.
    private func join(around index: Int, _ limit: ListNodeLimit, _ memory: Memory) {
        var candidate = min(index + 1, nodeCount - 2)
        while candidate >= max(0, index - 2) {
            _ = joinNext(to: candidate, limit, memory)
            candidate = min(candidate - 1, nodeCount - 2)
        }
        updateCompression(max(0, index - 2)..<index + 3, memory)
    }

    /// Moves the elements of the next node to the end of the node at `index` if both are uncompressed listpacks and
    /// together fill at most half a node. With a higher limit, the next insertion might split them again.
    private func joinNext(to index: Int, _ limit: ListNodeLimit, _ memory: Memory) -> Bool {
        let (node, next, room) = (self[index], self[index + 1], limit.byteCount / 2)
        guard node.kind == .listpack, next.kind == .listpack, node.count + next.count <= limit.count / 2,
            // Checks the cheap lower bounds first, which rule out most nodes.
            node.pack.fullByteCountBounds.lowerBound + next.pack.fullByteCountBounds.lowerBound <= room,
            node.pack.byteCount(in: .full) + next.pack.byteCount(in: .full) <= room
        else { return false }
        changePack(index, by: next.count) { $0.append(elementsOf: next.pack, memory: memory) }
        removeNodes(index + 1..<index + 2, memory)
        return true
    }
}

// MARK: - Compression

extension Quicklist {
    /// Whether the node at `index` stays uncompressed: compression is off, or the node is near an end.
    @inline(__always)
    func isOpen(_ index: Int) -> Bool {
        compressDepth == 0 || index < compressDepth || index >= nodeCount - compressDepth
    }

    /// Decompresses the node so that it can be changed.
    private func expand(_ index: Int, _ memory: Memory) {
        guard self[index].isCompressed else { return }
        let previousBytes = self[index].usedBytes
        exchange(index, for: self[index].expanded(memory: memory), previousBytes: previousBytes)
    }

    /// Compresses the node at `index` if it exists, is not near an end, and shrinks enough.
    private func compress(_ index: Int, _ memory: Memory) {
        guard index >= 0, index < nodeCount, !isOpen(index) else { return }
        let previousBytes = self[index].usedBytes
        guard let compressed = self[index].compressed(memory: memory) else { return }
        exchange(index, for: compressed, previousBytes: previousBytes)
    }

    /// Compresses and decompresses nodes according to their new positions, after nodes were added or removed. The nodes
    /// in `touched` were changed.
    private func updateCompression(_ touched: Range<Int>, _ memory: Memory) {
        guard compressDepth > 0 else { return }
        for index in 0..<min(compressDepth, nodeCount) {
            expand(index, memory)
            expand(nodeCount - 1 - index, memory)
        }
        // The node that was the last uncompressed one at an end may be an inner one now.
        compress(compressDepth, memory)
        compress(nodeCount - 1 - compressDepth, memory)
        for index in touched.clamped(to: 0..<nodeCount) { compress(index, memory) }
    }
}
