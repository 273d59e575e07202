// Collects the names of a partition's keys in steps, while commands change the keys between the steps.
//
// The walk has the order of SCAN, so its position shows for any key whether it was passed. Of the passed keys, it notes
// those that are written or removed afterwards. So the result has exactly the keys that exist when the observation ends.

public import ApusProtocol

/// Thread: guarded by the partition's lock until `end`.
public final class NameWalk: KeyChangeObserver {
    /// The names that one step has found, side by side. A single growing array would be copied while clients wait.
    private struct NameBatch {
        var bytes: [UInt8] = []
        var names: [(end: Int, expiry: Int64)] = []
    }

    private let database: Int
    private let isShown: (Keyspace, _ slot: Int) -> Bool
    private let fits: (Bytes) -> Bool
    private var slot = 0
    private var cursor: UInt64 = 0
    private var batches: [NameBatch] = []
    /// The expiry of each passed key that has changed; `Int64.min` if it is gone. The many parts keep each rehashing short.
    private var changes = [[[UInt8]: Int64]](repeating: [:], count: 64)
    /// The slots whose keys were left out.
    private var skippedSlots: Set<Int> = []
    /// The Unix milliseconds at which the walk has ended.
    private var endTime = Int64.min + 1
    /// Whether keys were removed, exchanged or revealed in bulk, so that the result is wrong.
    public private(set) var isOutdated = false

    /// Begins to observe `keyspace`.
    public init(
        in keyspace: Keyspace,
        database: Int,
        isShown: @escaping (Keyspace, _ slot: Int) -> Bool,
        fits: @escaping (Bytes) -> Bool
    ) {
        self.database = database
        self.isShown = isShown
        self.fits = fits
        keyspace.observers.append(self)
    }

    /// Ends the observation. Keys that have expired at `now` are left out.
    public func end(in keyspace: Keyspace, at now: Int64) {
        keyspace.observers.removeAll { $0 === self }
        if keyspace.lazyExpiry != .ignore { endTime = now }
        if skippedSlots.contains(where: { isShown(keyspace, $0) }) { isOutdated = true }
    }

    private func includes(_ slot: Int, of keyspace: Keyspace) -> Bool {
        if isShown(keyspace, slot) { return true }
        skippedSlots.insert(slot)
        return false
    }

    /// Passes about `budget` keys and buckets. Returns whether the walk has reached its end.
    public func advance(in keyspace: Keyspace, budget: Int) -> Bool {
        var (batch, left) = (NameBatch(), budget)
        defer { if !batch.names.isEmpty { batches.append(batch) } }
        while left > 0 {
            guard let next = keyspace[database].slotWithKeys(from: slot, includingHidden: true) else {
                slot = slotCount
                return true
            }
            if next != slot {
                slot = next
                cursor = 0
            }
            left -= 1
            if includes(slot, of: keyspace) { left -= passBucket(of: keyspace, into: &batch) } else { cursor = 0 }
            if cursor == 0 { slot += 1 }
        }
        return false
    }

    /// Returns the number of visited keys.
    private func passBucket(of keyspace: Keyspace, into batch: inout NameBatch) -> Int {
        let start = cursor
        var count = 0
        keyspace[database][slot].prefetch(after: start)
        cursor = keyspace.scan(slot: slot, of: database, at: start, includingHidden: true) { entry in
            count += 1
            let name = entry.key
            // A table that has shrunk has passed keys in this bucket.
            guard fits(name), !Table.hasScanPassed(keyspace.environment.hasher.hash(of: name), at: start) else {
                return
            }
            batch.bytes.append(name)
            batch.names.append((batch.bytes.count, entry.expiry ?? .max))
        }
        return count
    }

    public func observe(_ change: KeyChange, in keyspace: Keyspace) {
        switch change {
        case .key(let key, database, let kind):
            guard let exists = kind.leavesKey,
                key.slot < slot || key.slot == slot && Table.hasScanPassed(key.hash, at: cursor),
                includes(key.slot, of: keyspace), fits(key.bytes)
            else { return }
            let expiry = exists ? keyspace.storedEntry(of: key, in: database)?.expiry ?? .max : .min
            changes[Self.part(of: key.bytes)][key.bytes.array] = expiry
        case .flushed(database), .swapped(database, _), .swapped(_, database), .slotGone: isOutdated = true
        default: break
        }
    }

    private static func part(of name: Bytes) -> Int { hashSlot(of: name) & 63 }

    /// Visits each name once, in no particular order. The walk must have ended.
    public func forEachName(_ body: (Bytes) -> Void) {
        let hasChanges = changes.contains { !$0.isEmpty }
        for batch in batches {
            batch.bytes.withBytes { bytes in
                var start = 0
                for (end, expiry) in batch.names {
                    let name = bytes[start..<end]
                    if expiry >= endTime, !hasChanges || changes[Self.part(of: name)][name.array] == nil { body(name) }
                    start = end
                }
            }
        }
        for (name, expiry) in changes.joined() where expiry >= endTime { name.withBytes(body) }
    }
}

extension KeyChange.Kind {
    /// Whether the key exists after this change; nil if the change does not tell.
    fileprivate var leavesKey: Bool? {
        switch self {
        case .written, .amended, .loaded: true
        case .deleted, .renamed, .expired, .evicted, .fieldsExpired(isEmpty: true, _): false
        case .fieldExpired, .fieldsExpired, .event, .fieldEvent: nil
        }
    }
}
