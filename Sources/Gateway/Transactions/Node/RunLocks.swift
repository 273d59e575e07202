// The keys and the memory that runs of pipelines have on a node, and the keys that runs must leave alone.
//
// A plain command holds no lock, so thousands a second can use one key. A run holds its keys for several round trips.
// So a key that others keep asking for stays out of runs.

internal import ApusKeyspace

struct RunLocks {
    struct Usage {
        var byteCount = 0
        /// See `RunBudget.growthByteCount`.
        var growthByteCount = 0
    }

    private struct Conflicts {
        var hash: UInt64 = 0
        var count = 0
        /// The time of the last conflict, in steady milliseconds.
        var time: Int64 = 0
    }

    /// Two runs that meet by chance do not make a key contended.
    private static let contendedCount = 3
    private static let memoryMilliseconds: Int64 = 2000
    private static let cellCount = 1024

    private(set) var usage = Usage()
    private var hashes = HashCounts()
    /// A key replaces another key with the same cell, unless the other key is contended.
    private var conflicts: [Conflicts] = []

    /// - Parameter change: 1 when the run is prepared, and −1 when it ends.
    mutating func add(_ change: Int, _ run: PreparedTransaction) {
        for hash in run.locks.hashes { hashes.add(change, to: hash) }
        usage.byteCount += change * run.byteCount
        usage.growthByteCount += change * run.growthByteCount
        assert(usage.growthByteCount >= 0 && usage.byteCount >= 0 && (usage.byteCount > 0 || hashes.isEmpty))
    }

    func has(_ hash: UInt64) -> Bool { hashes.contains(hash) }

    func isContended(_ hash: UInt64, at now: Int64) -> Bool {
        guard !conflicts.isEmpty, case let cell = conflicts[Self.cell(of: hash)] else { return false }
        return cell.hash == hash && cell.count >= Self.contendedCount && now - cell.time < Self.memoryMilliseconds
    }

    mutating func noteConflict(on hash: UInt64, at now: Int64) {
        if conflicts.isEmpty { conflicts = Array(repeating: Conflicts(), count: Self.cellCount) }
        let former = conflicts[Self.cell(of: hash)]
        guard former.hash == hash || !isContended(former.hash, at: now) else { return }
        let isRepeated = former.hash == hash && now - former.time < Self.memoryMilliseconds / 2
        conflicts[Self.cell(of: hash)] = Conflicts(hash: hash, count: isRepeated ? former.count + 1 : 1, time: now)
    }

    private static func cell(of hash: UInt64) -> Int { Int(hash >> 32) % cellCount }
}
