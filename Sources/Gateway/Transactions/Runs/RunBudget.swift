// Bounds the memory that runs take on a shard: their commands while they are prepared, their replies, and the growth
// of their values.
//
// A run is admitted once, and nothing stops it after its decision. So it must know its needs before.

package import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
package import ApusProtocol

package struct RunBudget {
    /// The values that one run may thaw or return on one shard.
    private static let valueByteLimit = 1 << 20

    /// How much the values of the commands that were taken may grow.
    private(set) var growthByteCount = 0
    private var commandRoom: Int
    private var valueRoom = Self.valueByteLimit
    private let growthRoom: Int
    /// A single command may exceed `maxmemory` by its own growth, so the greatest one is free.
    private var greatestGrowth = 0
    private var grownKeys = HashCounts()
    /// The bytes of the run's earlier requests, by the hashes of their keys. A later command may return them.
    private var written = InlineArray<256, Int32>(repeating: 0)

    /// - Parameter used: the needs of the prepared runs.
    init(_ shard: ShardAccess, beside used: RunLocks.Usage) {
        let limit = shard.memoryByteLimit
        commandRoom = min(max(limit > 0 ? limit / 32 : .max, 64 << 10), 16 << 20) - used.byteCount
        growthRoom = limit > 0 ? min(shard.memoryRoom, limit) + limit / 32 - used.growthByteCount : .max
    }

    /// The memory of a command that waits in a run, with its locks.
    package static func byteCount(of words: OwnedArguments) -> Int {
        words.byteCount + 16 * words.arguments.count + 192
    }

    /// Returns false if the command does not fit any more.
    mutating func take(_ words: OwnedArguments, on hashes: ArraySlice<UInt64>, _ estimate: CallEstimate) -> Bool {
        commandRoom -= Self.byteCount(of: words)
        valueRoom -= estimate.valueByteCount ?? 0
        for hash in hashes {
            let cell = Int(hash >> 56)
            if estimate.valueByteCount != nil { valueRoom -= Int(written[cell]) }
            // The name of a command and its key are no values.
            if words.arguments.count > 2 { written[cell] = Int32(clamping: Int(written[cell]) + words.byteCount) }
        }
        let isFirstGrowth =
            estimate.growthByteCount > 0 && (hashes.count > 1 || hashes.allSatisfy { grownKeys.add(1, to: $0) })
        let growth = estimate.repeatedGrowthByteCount + (isFirstGrowth ? estimate.growthByteCount : 0)
        let addition = min(growth, greatestGrowth)
        guard commandRoom >= 0, valueRoom >= 0, addition == 0 || growthByteCount + addition <= growthRoom else {
            return false
        }
        (growthByteCount, greatestGrowth) = (growthByteCount + addition, max(growth, greatestGrowth))
        return true
    }
}

extension Command {
    /// Whether a call does in a transaction what it does alone, and `RunBudget` can bound its memory.
    package var fitsRun: Bool {
        switch scope {
        case .keys, .keysAndCompanions: break
        default: return false
        }
        guard !keys.isEmpty, !usesOtherDatabases,
            flags.isDisjoint(with: [.blocking, .admin, .protected, .noMulti, .runsScript]),
            traits.isDisjoint(with: [
                .takesSize, .needsItsConnection, .migratesKeys, .hasCursorAsKey, .queriesAllShards,
            ])
        else { return false }
        // A command that combines keys can store any number of copies.
        if case .split = routing { return true }
        return routing == .together && keyRange.isSingle
    }
}
