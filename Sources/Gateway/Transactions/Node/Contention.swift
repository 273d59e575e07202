// Finds the keys for which transactions across shards often wait, such as the keys of a job queue in a spread database.

public import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

struct Contention {
    private static let periodMilliseconds: Int64 = 10_000
    /// The waits in one period from which a key is reported.
    private static let reportedCount = 50
    private static let memoryMilliseconds: Int64 = 60_000
    private static let counterLimit = 64

    /// A summary of Misra and Gries: it has each key with more than a 64th of the waits.
    private var counts: [KeyName: Int] = [:]
    private var periodEnd = Int64.min
    /// The latest comes last.
    private var reported: [(key: KeyName, time: Int64)] = []

    func keys(at now: Int64) -> [KeyName] { reported.filter { now - $0.time < Self.memoryMilliseconds }.map(\.key) }

    mutating func noteWait(for key: KeyName, at now: Int64) {
        if now >= periodEnd { (counts, periodEnd) = ([:], now + Self.periodMilliseconds) }
        guard counts.count < Self.counterLimit || counts[key] != nil else {
            return counts = counts.compactMapValues { $0 > 1 ? $0 - 1 : nil }
        }
        counts[key, default: 0] += 1
        if counts[key] == Self.reportedCount { reported = reported.filter { $0.key != key }.suffix(7) + [(key, now)] }
    }
}

extension TransactionTable {
    public func contendedKeys(at now: Int64) -> [KeyName] { state.withLock { $0.contention.keys(at: now) } }

    /// Counts the first keys of a step that others have locked.
    func noteWait(among keys: [KeyName], _ shard: ShardAccess) {
        for name in keys.prefix(16) where shard.placement.slot(ofDatabase: name.database) == nil {
            let (hash, slot, now) = shard.withKey(name) { ($0.hash, $0.slot, shard.now) }
            state.withLock { state in
                guard state.lockQueue.isLockedOrAwaited(hash, in: slot, of: []) else { return }
                state.contention.noteWait(for: KeyName(Array(name.bytes.prefix(256)), in: name.database), at: now)
            }
        }
    }
}
