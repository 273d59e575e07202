// Estimates the memory of the indexes of RDB files. It builds them from a random sample of their documents.
//
// Documents of the same indexes and of about the same size form a group with a sample of its own. So a few large
// documents count, too. Each word is stored once in an index, so the estimate is rather too high than too low.

internal import ApusCluster
internal import ApusFeatures
internal import ApusLink
internal import ApusProtocol

struct IndexSample: SnapshotConsumer {
    private struct Kind: Hashable {
        /// The places of the indexes whose prefixes cover the key.
        let indexes: [Int]
        /// The payload has less than 4 to the power of this number of bytes.
        let sizeClass: Int
    }

    private struct Group {
        var documents: [(key: [UInt8], payload: [UInt8])] = []
        private var seenCount = 0
        /// The size of all keys and payloads, by the place of their owner.
        private(set) var byteCounts: [Int: Int] = [:]

        /// Each document has the same chance to be in the sample (reservoir sampling).
        mutating func add(_ stored: StoredKey, owner: Int, capacity: Int) {
            seenCount += 1
            byteCounts[owner, default: 0] += stored.key.name.count + stored.payload.count
            if documents.count < capacity {
                documents.append((stored.key.name, stored.payload))
            } else if case let place = Int.random(in: 0..<seenCount), place < capacity {
                documents[place] = (stored.key.name, stored.payload)
            }
        }
    }

    /// The bounds of a group's sample. Several indexes divide the bytes among them.
    private static let limits = (count: 4000, byteCount: 16 << 20)

    private let indexes: [Definitions.Index]
    private let indexesByPrefix: [[UInt8]: [Int]]
    private let prefixLengths: Set<Int>
    private let owners: [Survey.Node]
    private let ownerPlaces: [Int]
    private let placement: Placement
    private var groups: [Kind: Group] = [:]

    init(of indexes: [Definitions.Index], for survey: Survey) {
        self.indexes = indexes
        let pairs = indexes.enumerated().flatMap { place, index in index.prefixes.map { ($0, [place]) } }
        indexesByPrefix = Dictionary(pairs, uniquingKeysWith: +)
        prefixLengths = Set(indexesByPrefix.keys.map(\.count))
        owners = survey.owners
        ownerPlaces = survey.ownerPlaces
        placement = survey.placement
    }

    mutating func add(_ stored: StoredKey) {
        guard stored.key.database == 0, IndexMeter.isDocument(stored.payload) else { return }
        let covering = Set(prefixLengths.flatMap { indexesByPrefix[Array(stored.key.name.prefix($0))] ?? [] })
        guard !covering.isEmpty else { return }
        let sizeClass = (Int.bitWidth - stored.payload.count.leadingZeroBitCount + 1) / 2
        let fitting = (Self.limits.byteCount * covering.count / indexes.count) >> (2 * sizeClass)
        groups[Kind(indexes: covering.sorted(), sizeClass: sizeClass), default: Group()]
            .add(
                stored,
                owner: ownerPlaces[stored.key.slot(by: placement)],
                capacity: min(max(4, fitting), Self.limits.count)
            )
    }

    /// The memory of the indexes on each primary.
    func byteCounts() -> [NodeID: Int] {
        let meter = IndexMeter()
        var byteCounts: [NodeID: Int] = [:]
        for (kind, group) in groups {
            let commands = kind.indexes.flatMap { indexes[$0].commands.map(\.words) }
            let measured = meter.byteCount(of: commands, with: group.documents)
            let ratio = Double(measured) / Double(group.documents.reduce(0) { $0 + $1.key.count + $1.payload.count })
            for (owner, size) in group.byteCounts {
                byteCounts[owners[owner].id, default: 0] += Int(ratio * Double(size))
            }
        }
        return byteCounts
    }
}
