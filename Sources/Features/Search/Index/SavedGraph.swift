// The links of a graph without its vectors, which the keys have. With them, a restart need not build the graph again.
//
//     "graph 1", identity, count, nodes, CRC-64 of all that
//     node: hash of its vector, level, and for each layer the number of links to earlier nodes and their distances
//
// The identity, the hashes and the checksum have 8 bytes, and the other numbers are varints. A node finds its vector
// by the hash. So the graph may be older than the keys: new vectors are linked as usual, and missing ones are left out.

internal import ApusKernels
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

struct SavedGraph {
    private static let signature = Array<UInt8>("graph 1")

    /// Stands for the index, the field and its settings.
    let identity: UInt64
    private let bytes: [UInt8]

    static func identity(of field: Field, in index: [UInt8]) -> UInt64 {
        Array(([index] + field.words).joined(separator: [0])).withBytes(CRC64.checksum)
    }

    /// Nil for other data.
    init?(_ bytes: [UInt8]) {
        guard bytes.starts(with: Self.signature), bytes.count >= Self.signature.count + 16 else { return nil }
        identity = bytes.withBytes { $0.word64(at: Self.signature.count) }
        self.bytes = bytes
    }

    static func encode(_ graph: VectorGraph, identity: UInt64) -> [UInt8] {
        var writer = WireWriter(after: signature)
        writer.fixed(identity, .littleEndian)
        writer.number(graph.count)
        for node in 0..<graph.count {
            writer.fixed(Kernels.chosen.xxh3(of: graph[node]), .littleEndian)
            writer.number(graph.level(of: node))
            for level in 0...graph.level(of: node) {
                let earlier = graph.links(of: node, in: level).filter { $0 < node }
                writer.number(earlier.count)
                for other in earlier { writer.number(node - other) }
            }
        }
        writer.fixed(writer.bytes.withBytes(CRC64.checksum), .littleEndian)
        return writer.bytes
    }

    /// Returns a graph of those `records` that the saved one has. Throws if that is damaged, or has lost a quarter of its
    /// vectors, so that too few links are left.
    func restore(_ records: [Int: [UInt8]], _ settings: VectorSettings) throws -> VectorStore.Progress {
        var labels: [UInt64: [Int]] = [:]
        for (label, record) in records { labels[record.withBytes(Kernels.chosen.xxh3), default: []].append(label) }
        var progress = VectorStore.Progress(linked: .init(settings))
        // The new number of each saved node; nil if its vector is gone.
        var nodes: [Int?] = []
        try bytes.withBytes { bytes in
            let end = bytes.count - 8
            guard CRC64.checksum(of: bytes[0..<end]) == bytes.word64(at: end) else { throw SearchError.malformedIndex }
            try WireReader.readingIndex(bytes[Self.signature.count + 8..<end]) { reader in
                for _ in 0..<(try reader.number()) {
                    let label = labels[try reader.fixed(.littleEndian)]?.popLast()
                    try read(
                        &reader,
                        as: label.flatMap { label in records[label].map { (label, $0) } },
                        nodes,
                        into: &progress
                    )
                    nodes.append(label == nil ? nil : progress.added.count - 1)
                }
            }
        }
        let count = progress.added.count
        guard 4 * count >= 3 * nodes.count else { throw SearchError("a quarter of its vectors are gone") }
        if count < nodes.count { for node in 0..<count { progress.linked.graph.mend(node) } }
        return progress
    }

    private func read(
        _ reader: inout WireReader,
        as vector: (label: Int, record: [UInt8])?,
        _ nodes: [Int?],
        into progress: inout VectorStore.Progress
    ) throws {
        let top = try reader.number()
        if let (label, record) = vector {
            guard record.withBytes({ progress.linked.graph.restore($0, level: top) }) else {
                throw SearchError.malformedIndex
            }
            progress.linked.noteLast(label)
            progress.added.append(label)
        }
        for level in 0...top {
            for _ in 0..<(try reader.number()) {
                let distance = try reader.number()
                guard distance >= 1, distance <= nodes.count else { throw SearchError.malformedIndex }
                guard vector != nil, let other = nodes[nodes.count - distance] else { continue }
                guard progress.linked.graph.restoreLink(to: other, in: level) else { throw SearchError.malformedIndex }
            }
        }
    }
}
