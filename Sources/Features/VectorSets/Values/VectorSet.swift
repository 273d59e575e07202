// The value of a vector set: named vectors with attributes, in an index.

internal import ApusKeyspace
internal import ApusProtocol

/// Invariant: the index and the labels have the same nodes.
struct VectorSet {
    private(set) var index: VectorIndex
    private(set) var labels: Labels
    let projection: Projection?
    /// M as the client has given it. The index may use a lower one.
    let linkCount: Int

    static let usualLinkCount = 16
    static let linkCounts = 4...4096

    init(_ index: VectorIndex, _ labels: Labels = Labels(), linkCount: Int, projection: Projection?) {
        (self.index, self.labels, self.linkCount, self.projection) = (index, labels, linkCount, projection)
    }

    var space: VectorSpace { index.space }

    /// Adds an element, or replaces its vector. Returns whether it is new.
    ///
    /// - Parameters:
    ///   - vector: has the dimension of `space`.
    ///   - attributes: nil keeps those that the element has.
    mutating func add(_ name: Bytes, _ vector: [Float], attributes: Bytes?, efConstruction: Int) -> Bool {
        space.record(of: vector).withBytes { record in
            guard let node = labels.node(named: name) else {
                insert(name, record, attributes, efConstruction)
                return true
            }
            if space.code(of: record).order(space.code(of: index.vectors[node])) == 0 {
                index.rescale(node, to: record)
                if let attributes { setAttributes(of: node, to: attributes) }
            } else {
                let kept = labels.withAttributes(of: node) { $0.array } ?? []
                remove(node)
                kept.withBytes { insert(name, record, attributes ?? $0, efConstruction) }
            }
            return false
        }
    }

    mutating func remove(_ node: Int) {
        index.remove(node)
        labels.remove(node)
    }

    mutating func setAttributes(of node: Int, to attributes: Bytes) { labels.setAttributes(of: node, to: attributes) }

    private mutating func insert(_ name: Bytes, _ record: Bytes, _ attributes: Bytes?, _ efConstruction: Int) {
        // The level comes from the name instead of a random source, so that a replica builds the same graph.
        let checksum = CRC64.checksum(of: name) &+ 1
        let hash = (checksum ^ checksum >> 32) &* 0x9E37_79B9_7F4A_7C15
        index.insert(record, level: index.level(forHash: hash), efConstruction: efConstruction)
        let isNew = labels.append(name, attributes: attributes)
        assert(isNew)
    }
}

extension VectorSet: BoxedValue {
    static let kind = ValueKind(name: "vectorset", encodingName: "raw", digestNumber: 5)

    var count: Int { labels.count }
    var usedBytes: Int { index.usedBytes + labels.usedBytes + (projection?.usedBytes ?? 0) }

    mutating func freeSlice(budget: inout Int) -> Bool {
        labels.freeSlice(budget: &budget) && index.freeSlice(budget: &budget)
    }

    /// As in Redis, the graph and the order of the elements do not count.
    func digest<Digest: ValueDigest>(into digest: inout Digest) {
        var (all, sizes) = (Digest(), Digest())
        for number in [count, space.dimension] { withIntegerText(Int64(number)) { sizes.append($0) } }
        all.add(sizes)
        for node in 0..<count {
            var element = Digest()
            element.append(space.code(of: index.vectors[node]))
            labels.withName(of: node) { element.append($0) }
            labels.withAttributes(of: node) { element.append($0) }
            all.add(element)
        }
        digest.add(all)
    }

    func checkInvariants() {
        precondition(index.count == labels.count, "a vector has no name")
        index.checkInvariants()
        labels.checkInvariants()
    }
}
