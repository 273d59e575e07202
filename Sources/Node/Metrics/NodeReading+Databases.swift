// The memory of each database, and how near it is to a limit at which writes are refused.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

struct DatabaseMemory {
    let number: Int
    let usedBytes: Int
    /// If only some keys can be evicted, this is an estimate.
    let unevictableBytes: Int
    /// `database-maxmemory`.
    let limit: Int?

    fileprivate init(_ number: Int, _ figures: PartitionFigures.Database?, _ configuration: borrowing Configuration) {
        (self.number, usedBytes, limit) = (number, figures?.usedBytes ?? 0, configuration.databaseLimits[number])
        let policy = configuration.maxMemoryPolicy
        let isProtected =
            policy == .noEviction || configuration.isImportModeOn || configuration.protectedDatabases.contains(number)
        unevictableBytes = isProtected ? usedBytes : figures?.unevictableBytes ?? 0
    }

    var isFull: Bool { unevictableBytes > limit ?? .max }
    var isNearlyFull: Bool {
        limit.map { FindingKind.isNearlyFull(roomBytes: $0 - unevictableBytes, limitBytes: $0) } == true
    }
}

extension NodeReading {
    /// The databases that have keys or a limit, in ascending order.
    var databaseMemory: [DatabaseMemory] {
        let (figures, limits) = (partitions.databases, configuration.databaseLimits)
        let limited = limits.isEmpty ? [] : (0..<core.partitions.databaseCount).filter { limits[$0] != nil }
        return Set(figures.keys).union(limited).sorted().map { DatabaseMemory($0, figures[$0], configuration) }
    }

    /// Whether keys that cannot be evicted will soon fill `maxmemory`.
    var isNearlyFull: Bool {
        let (limit, room) = (Int(clamping: configuration.maxMemory), core.memory.roomAfterCooling)
        guard FindingKind.isNearlyFull(roomBytes: room, limitBytes: limit) else { return false }
        let databases = databaseMemory
        let evictable = databases.reduce(0) { $0 + $1.usedBytes - $1.unevictableBytes }
        return FindingKind.isNearlyFull(roomBytes: room + evictable, limitBytes: limit)
            && databases.contains { $0.unevictableBytes > 0 }
    }
}
