// Reads the nodes of a stored vector set, and checks their links. `VectorSet+Storing.swift` shows the format.

internal import ApusPersistence
internal import ApusProtocol

/// Nodes and links keep the order of the file.
struct GraphLoader {
    private var index: VectorIndex
    private var nodesByID: [UInt64: Int] = [:]
    /// Whether the ids so far are 1, 2, 3 and so on, as Apus writes them. `nodesByID` is empty then.
    private var areIDsInOrder = true
    /// For each node and each of its layers: the number of links, and their ids. A link may name a later node.
    private var links: [UInt64] = []

    init(_ index: VectorIndex) { self.index = index }

    mutating func readNode(from decoder: inout RDBDecoder) throws(RDBError) {
        let code = try decoder.readModuleString()
        var unread = try decoder.readModuleNumber()
        func next() throws(RDBError) -> UInt64 {
            guard unread > 0 else { throw .brokenCollection(offset: decoder.offset) }
            unread -= 1
            return try decoder.readModuleNumber()
        }
        let (id, word) = (try next(), try next())
        let (level, version) = (Int(word & 0xFF_FFFF), word >> 24)
        guard code.count == index.space.codeByteCount, level <= VectorIndex.greatestLevel, version <= 1, note(id) else {
            throw .brokenCollection(offset: decoder.offset)
        }
        for _ in 0...level {
            let (count, _) = (try next(), try next())
            links.append(count)
            for _ in 0..<count { links.append(try next()) }
            if version == 1 { _ = try next() }
        }
        let bits = try next()
        guard unread == 0 else { throw .brokenCollection(offset: decoder.offset) }
        let (range, norm) = (Float(bitPattern: UInt32(bits >> 32)), Float(bitPattern: UInt32(truncatingIfNeeded: bits)))
        let record = code.withBytes { index.space.record(code: $0, range: range, norm: norm) }
        _ = record.withBytes { index.append($0, level: level) }
    }

    /// Returns the index; nil if a link is repeated, has no reverse, or leads to no other node of its layer.
    ///
    /// A node of Redis can have more links than fit here. Both directions of the surplus ones are dropped.
    mutating func finish() -> VectorIndex? {
        let levels = (0..<index.count).map { UInt8(index.level(of: $0)) }
        var (offset, surplus) = (0, [(from: Int, to: Int, level: Int)]())
        var lastUse = [Int](repeating: -1, count: index.count)
        for node in 0..<index.count {
            for level in 0...Int(levels[node]) {
                let (list, capacity) = (links[(offset + 1)...].prefix(Int(links[offset])), index.layers[level].capacity)
                for (position, id) in list.enumerated() {
                    guard let other = self.node(id), other != node, levels[other] >= level, lastUse[other] != offset
                    else {
                        return nil
                    }
                    lastUse[other] = offset
                    if position < capacity {
                        index.addLink(from: node, to: other, in: level)
                    } else {
                        surplus.append((node, other, level))
                    }
                }
                offset = list.endIndex
            }
        }
        for (node, other, level) in surplus where index.links(of: other, in: level).contains(node) {
            index.removeLink(from: other, to: node, in: level)
        }
        guard hasAllReverses else { return nil }
        for (node, other, level) in surplus { index.reconnect(other, in: level, near: [node]) }
        return index
    }

    private var hasAllReverses: Bool {
        index.layers.enumerated().allSatisfy { level, layer in
            (0..<layer.rowCount).allSatisfy { row in
                let (node, linked) = (layer.node(ofRow: row), layer.links(ofRow: row))
                if level == 0 { for other in linked { layer.prefetch(row: other) } }
                return linked.allSatisfy { index.links(of: $0, in: level).contains(node) }
            }
        }
    }

    /// Notes the id of the next node. Returns false if another node has it.
    private mutating func note(_ id: UInt64) -> Bool {
        if areIDsInOrder, id == index.count + 1 { return true }
        if exchange(&areIDsInOrder, with: false) { for node in 0..<index.count { nodesByID[UInt64(node + 1)] = node } }
        return nodesByID.updateValue(index.count, forKey: id) == nil
    }

    private func node(_ id: UInt64) -> Int? {
        guard areIDsInOrder else { return nodesByID[id] }
        return id >= 1 && id <= index.count ? Int(id) - 1 : nil
    }
}
