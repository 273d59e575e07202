// A vector set in RDB files and DUMP payloads, as the module of Redis stores it. All fields are numbers or strings of
// a module.
//
//     dimension  count  quantization + 256 × M  flags
//     [input dimension  matrix]                 with the flag 1
//     name [attributes] code n                  for each element; attributes with the flag 2; n numbers follow:
//         id  level + 2²⁴ × version
//         link count  capacity  ids  [worst]    for each layer; Redis finds the worst link itself in version 0
//         norm + 2³² × range                    as the bits of floats

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

extension VectorSet: StoredValue {
    private enum Flag {
        static let hasProjection: UInt64 = 1
        static let hasAttributes: UInt64 = 2
    }

    static let format = ValueFormat(module: "vectorset")

    func write(to encoder: inout RDBEncoder) {
        let hasAttributes = labels.attributedCount > 0
        for number in [space.dimension, count, Int(space.quantization.rawValue) + linkCount << 8] {
            encoder.write(moduleNumber: UInt64(number))
        }
        encoder.write(
            moduleNumber: (projection == nil ? 0 : Flag.hasProjection) | (hasAttributes ? Flag.hasAttributes : 0)
        )
        if let projection {
            encoder.write(moduleNumber: UInt64(projection.inputDimension))
            var matrix: [UInt8] = []
            matrix.append(floats: projection.rows)
            matrix.withBytes { encoder.write(moduleString: $0) }
        }
        var numbers: [UInt64] = []
        for node in 0..<count {
            labels.withName(of: node) { encoder.write(moduleString: $0) }
            if hasAttributes, labels.withAttributes(of: node, { encoder.write(moduleString: $0) }) == nil {
                [UInt8]().withBytes { encoder.write(moduleString: $0) }
            }
            encoder.write(moduleString: space.code(of: index.vectors[node]), compressing: false)
            collectNumbers(of: node, into: &numbers)
            encoder.write(moduleNumber: UInt64(numbers.count))
            for number in numbers { encoder.write(moduleNumber: number) }
        }
    }

    private func collectNumbers(of node: Int, into numbers: inout [UInt64]) {
        let (top, record) = (index.level(of: node), index.vectors[node])
        numbers.removeAll(keepingCapacity: true)
        numbers.append(UInt64(node + 1))
        numbers.append(UInt64(top))
        for level in 0...top {
            let links = index.links(of: node, in: level)
            numbers.append(UInt64(links.count))
            numbers.append(UInt64(level == 0 ? 2 * linkCount : linkCount))
            for other in links { numbers.append(UInt64(other + 1)) }
        }
        numbers.append(UInt64(space.norm(of: record).bitPattern) | UInt64(space.range(of: record).bitPattern) << 32)
    }

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        let dimension = try decoder.readModuleNumber(in: 1...VectorSpace.greatestDimension)
        let count = try decoder.readModuleNumber(in: 0...VectorIndex.greatestCount)
        let (options, flags) = (try decoder.readModuleNumber(in: 0...0xFF_FFFF), try decoder.readModuleNumber())
        let linkCount = options >> 8 == 0 ? Self.usualLinkCount : options >> 8  // Early files have no M.
        guard let quantization = Quantization(rawValue: UInt64(options & 0xFF)), Self.linkCounts.contains(linkCount),
            flags <= Flag.hasProjection | Flag.hasAttributes
        else { throw .brokenCollection(offset: decoder.offset) }
        var projection: Projection?
        if flags & Flag.hasProjection != 0 {
            let inputDimension = try decoder.readModuleNumber(in: 1...VectorSpace.greatestDimension)
            let matrix = try decoder.readModuleString()
            guard matrix.count == 4 * dimension * inputDimension else {
                throw .brokenCollection(offset: decoder.offset)
            }
            projection = Projection(rows: matrix.withBytes { $0.floats }, inputDimension: inputDimension)
        }
        let space = VectorSpace(dimension: dimension, quantization: quantization)
        var (graph, labels) = (GraphLoader(VectorIndex(space, linkCount: linkCount)), Labels())
        for _ in 0..<count {
            let name = try decoder.readModuleString()
            let attributes = flags & Flag.hasAttributes != 0 ? try decoder.readModuleString() : .owned([])
            guard name.withBytes({ name in attributes.withBytes { labels.append(name, attributes: $0) } }) else {
                throw .brokenCollection(offset: decoder.offset)
            }
            try graph.readNode(from: &decoder)
        }
        guard let index = graph.finish() else { throw .brokenCollection(offset: decoder.offset) }
        self.init(index, labels, linkCount: linkCount, projection: projection)
    }
}
