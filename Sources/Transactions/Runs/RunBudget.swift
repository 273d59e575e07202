// Bounds the memory that runs take on a shard: their commands while they are prepared, and their replies.
//
// A run is admitted once, and nothing stops it after its decision. So it must know its needs before.

package import ApusCommands
package import ApusProtocol

package struct RunBudget {
    /// The values that one run may thaw or return on one shard.
    private static let valueByteLimit = 1 << 20

    private var commandRoom: Int
    private var valueRoom = Self.valueByteLimit
    /// The bytes of the run's earlier requests, by the hashes of their keys. A later command may return them.
    private var written = InlineArray<256, Int32>(repeating: 0)

    /// - Parameters:
    ///   - memoryByteLimit: `maxmemory`, which the prepared runs may exceed by a thirty-second; 0 for none.
    ///   - usedByteCount: the memory of the prepared runs.
    init(memoryByteLimit: Int, usedByteCount: Int) {
        let share = memoryByteLimit > 0 ? memoryByteLimit / 32 : .max
        commandRoom = min(max(share, 64 << 10), 16 << 20) - usedByteCount
    }

    /// The memory of a command that waits in a run, with its locks.
    package static func byteCount(of words: OwnedArguments) -> Int {
        words.byteCount + 16 * words.arguments.count + 192
    }

    /// Returns false if the command does not fit any more.
    ///
    /// - Parameter valueByteCount: see `ShardAccess.expectedByteCount`.
    mutating func take(_ words: OwnedArguments, on hashes: ArraySlice<UInt64>, reading valueByteCount: Int?) -> Bool {
        commandRoom -= Self.byteCount(of: words)
        guard commandRoom >= 0 else { return false }
        valueRoom -= valueByteCount ?? 0
        for hash in hashes {
            let cell = Int(hash >> 56)
            if valueByteCount != nil { valueRoom -= Int(written[cell]) }
            // The name of a command and its keys are no values.
            if words.arguments.count > 2 { written[cell] = Int32(clamping: Int(written[cell]) + words.byteCount) }
        }
        return valueRoom >= 0
    }
}

extension Command {
    /// Whether a call does in a transaction what it does alone, and needs no more memory than its words and its keys.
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
