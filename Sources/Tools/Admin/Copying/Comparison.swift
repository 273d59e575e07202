// Compares the keys of a snapshot with those of a cluster: their presence, their expiry, and the digests of their values.

internal import ApusCluster
internal import ApusCoordination
internal import ApusFeatures
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

struct Comparison: SnapshotConsumer {
    /// The keys that are stored once more if they differ. They count only if they still differ then.
    enum Repair {
        case nothing, all
        /// The series of compaction rules. Redis has the rules in its snapshots, but not in the payloads of DUMP.
        case rules
    }

    struct Result: Sendable {
        /// The keys of the snapshot that have not expired, and that the user may read.
        var keyCount = 0
        var unreadableCount = 0
        var repaired: [Key] = []
        /// The keys that the cluster lacks, or has with another value or expiry.
        var differing: [Key] = []
        var differingSlots = SlotSet()
        var libraries: Set<[UInt8]> = []
        var definitions = Definitions()
        var rules = CompactionRules()

        /// A sentence after a space, or nothing.
        var unreadableText: String {
            unreadableCount == 0 ? "" : " Not compared: \(counted(unreadableCount, "key")) that this user may not read."
        }

        /// Such as `3 keys in 2 slots (5 9), for example "a"`.
        var differenceText: String {
            "\(counted(differing.count, "key")) in \(differingSlots.summary)"
                + (differing.first.map { ", for example \($0)" } ?? "")
        }
    }

    private var result = Result()
    private let cluster: KeyWriter
    private let repairs: Repair
    private let skippedDatabases: Set<Int>
    private let inspector = PayloadInspector()
    private var batch: [StoredKey] = []
    private var batchByteCount = 0

    /// A key that expires within this time may be gone on a node whose clock is ahead.
    private static let clockToleranceMilliseconds: Int64 = 2000

    /// Compares all shards.
    ///
    /// - Parameter onPiece: as for `SnapshotSource.read`.
    static func run(
        _ sources: [some SnapshotSource],
        with cluster: RemoteCluster,
        repairing: Repair,
        skipping skippedDatabases: Set<Int> = [],
        onPiece: @escaping @Sendable (Int) throws -> Void
    ) throws -> Result {
        let results = concurrently(sources, width: 4) { source in
            var comparison = Comparison(
                cluster: try KeyWriter(entry: cluster.entry, cluster.access),
                repairs: repairing,
                skippedDatabases: skippedDatabases
            )
            try source.read(into: &comparison, onPiece: onPiece)
            return comparison.result
        }
        return try results.reduce(into: Result()) { total, result in
            let part = try result.get()
            total.keyCount += part.keyCount
            total.unreadableCount += part.unreadableCount
            total.repaired += part.repaired
            total.definitions.merge(part.definitions)
            total.rules.merge(part.rules)
            total.differing += part.differing
            total.differingSlots.formUnion(part.differingSlots)
            total.libraries.formUnion(part.libraries)
        }
    }

    private init(cluster: KeyWriter, repairs: Repair, skippedDatabases: Set<Int>) {
        self.skippedDatabases = skippedDatabases
        self.cluster = cluster
        self.repairs = repairs
    }

    mutating func add(_ stored: StoredKey) throws {
        guard !skippedDatabases.contains(stored.key.database) else { return }
        guard stored.expiry ?? .max > Clock.unixMilliseconds() else { return }
        result.rules.add(stored, inspector)
        batch.append(stored)
        batchByteCount += stored.payload.count
        if batch.count >= 2000 || batchByteCount >= 4 << 20 { try finish() }
    }

    mutating func add(library: [UInt8]) { result.libraries.insert(library) }
    mutating func add(definitions: [Request]) { result.definitions.add(definitions) }

    mutating func finish() throws {
        var (differing, unreadableCount) = try compare(batch)
        result.keyCount += batch.count - unreadableCount
        result.unreadableCount += unreadableCount
        batch = []
        batchByteCount = 0
        let start = differing.partition {
            repairs == .all || repairs == .rules && inspector.ruleLinks(of: $0.payload) != nil
        }
        if case let repaired = Array(differing[start...]), !repaired.isEmpty {
            try repaired.forEach(cluster.restore)
            try cluster.flush()
            result.repaired += repaired.map(\.key)
            differing[start...] = try compare(repaired).differing[...]
        }
        result.differing += differing.map(\.key)
        let slots = differing.map { $0.key.slot(by: cluster.placement) }
        result.differingSlots.formUnion(SlotSet(slots))
    }

    private func compare(_ keys: [StoredKey]) throws -> (differing: [StoredKey], unreadableCount: Int) {
        let replies = try cluster.read(keys.map(\.key)) { [["DUMP", $0], ["PEXPIRETIME", $0]] }
        let unblessed = Set(try cluster.keysWithOtherFlag(among: keys.filter(\.isBlessed)))
        let time = Clock.unixMilliseconds() + Self.clockToleranceMilliseconds
        // A user may lack the right to read a key that it may write.
        let readable = zip(keys, replies).filter { $1[0].errorKind != .noPermission }
        let differing = readable.filter { stored, replies in
            guard stored.expiry ?? .max > time else { return false }
            guard let payload = replies[0].bytes else { return inspector.digest(of: stored.payload, at: time) != "" }
            guard !unblessed.contains(stored.key) else { return true }
            // Servers before version 7 cannot tell the time.
            if let expiry = replies[1].integer, stored.isExpiryKnown, Int64(expiry) != stored.expiry ?? -1 {
                return true
            }
            // The last bytes have the version of the format, and a checksum.
            guard payload.dropLast(10) != stored.payload.dropLast(10) else { return false }
            return inspector.digest(of: payload, at: time) != inspector.digest(of: stored.payload, at: time)
        }
        return (differing.map(\.0), keys.count - readable.count)
    }
}
