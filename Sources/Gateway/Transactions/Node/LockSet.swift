// The keys that a command or a transaction may touch on one node, and the sum of several such sets.

internal import ApusCommands
internal import ApusEngine
public import ApusKeyspace
public import ApusProtocol

/// Keys are named by their hashes and slots. If two keys share both, a command waits needlessly.
public struct LockSet: Equatable, Sendable {
    private(set) var hashes: [UInt64] = []
    /// The slot of each hash.
    private(set) var keySlots: [Int] = []
    /// The slots of which any key may be touched.
    private(set) var wholeSlots: [Int] = []
    /// The databases of those keys and slots.
    var databases = DatabaseMask()
    /// The databases of which any key may be touched.
    public var wholeDatabases = DatabaseMask()

    public init() {}

    init(of work: WorkUnit, _ shard: ShardAccess) {
        let isTentative = shard.runsScriptsTentatively(work)
        shard.forEachCall(of: work) { command, arguments, database in
            // Such a script is undone if it meets another locked key.
            guard command.flags.contains(.runsScript), isTentative else {
                return add(command, arguments, in: database, shard)
            }
            shard.partitions.forEachKey(of: command, arguments, in: database) { add($0, in: $1) }
        }
        for name in work.otherKeys { shard.withKey(name) { add($0, in: name.database) } }
    }

    public var isEmpty: Bool { databases.isEmpty && wholeDatabases.isEmpty }
    /// Whether it may touch keys of any slot.
    public var hasAllSlots: Bool { !wholeDatabases.isEmpty }
    /// The slots that are named. Each may appear several times.
    public var slots: [Int] { wholeSlots.isEmpty ? keySlots : keySlots + wholeSlots }

    public mutating func add(_ key: Key, in database: Int = 0) {
        databases.insert(DatabaseMask(database))
        hashes.append(key.hash)
        keySlots.append(key.slot)
    }

    public mutating func add(slot: Int, in databases: DatabaseMask = .all) {
        wholeSlots.append(slot)
        self.databases.formUnion(databases)
    }

    mutating func formUnion(_ other: LockSet) {
        hashes += other.hashes
        keySlots += other.keySlots
        wholeSlots += other.wholeSlots
        databases.formUnion(other.databases)
        wholeDatabases.formUnion(other.wholeDatabases)
    }

    /// Tells equal names apart if their databases place them in different slots.
    static func id(_ hash: UInt64, _ slot: Int) -> UInt64 { hash ^ UInt64(slot) << 32 }

    var ids: some Sequence<UInt64> { zip(hashes, keySlots).lazy.map(Self.id) }

    func filter(keys keepsKey: (UInt64) -> Bool, slots keepsSlot: (Int) -> Bool) -> LockSet {
        var kept = LockSet()
        for (hash, slot) in zip(hashes, keySlots) where keepsKey(Self.id(hash, slot)) {
            kept.hashes.append(hash)
            kept.keySlots.append(slot)
        }
        kept.wholeSlots = wholeSlots.filter(keepsSlot)
        (kept.databases, kept.wholeDatabases) = (databases, wholeDatabases)
        return kept
    }

    /// Adds all keys that a command may touch.
    mutating func add(_ command: Command, _ arguments: Arguments, in database: Int, _ shard: ShardAccess) {
        if case .nothing = command.scope { return }
        shard.partitions.forEachKey(of: command, arguments, in: database) { add($0, in: $1) }
        addUndeclaredKeys(of: command, arguments, in: database, shard)
    }

    mutating func addUndeclaredKeys(of command: Command, _ arguments: Arguments, in database: Int, _ shard: ShardAccess)
    {
        let maySelect = command.flags.contains(.runsScript) || command.traits.contains(.usesAllDatabases)
        let reached = maySelect ? .all : DatabaseMask(database)
        switch shard.reach(of: command, arguments) {
        case .none: break
        case .slotsOfKeys:
            shard.placement.forEachSlot(of: command, arguments, in: database) { add(slot: $0, in: reached) }
        case .slot(let slot): add(slot: slot)
        case .everything: wholeDatabases.formUnion(reached)
        }
    }

    public func partitions(of partitions: Partitions) -> PartitionSet {
        guard !hasAllSlots else { return partitions.all }
        var set = PartitionSet.none
        for slot in slots { set.insert(partitions.partition(ofSlot: slot)) }
        return set
    }
}

/// Counts lock sets, and finds out whether another one overlaps any of them.
struct LockCounts {
    private var hashes = HashCounts()
    private var keySlots = HashCounts()
    private var wholeSlots = HashCounts()
    private var count = 0
    private var databases = DatabaseCounter()
    private var wholeDatabases = DatabaseCounter()

    var isEmpty: Bool { count == 0 }

    func overlaps(_ locks: LockSet) -> Bool {
        guard count > 0, !locks.isEmpty else { return false }
        return !locks.wholeDatabases.isDisjoint(with: databases.used.union(wholeDatabases.used))
            || !locks.databases.isDisjoint(with: wholeDatabases.used) || locks.ids.contains(where: hashes.contains)
            || !wholeSlots.isEmpty && locks.slots.contains { wholeSlots.contains(UInt64($0)) }
            || locks.wholeSlots.contains { keySlots.contains(UInt64($0)) }
    }

    func covers(_ hash: UInt64, in slot: Int, of databases: DatabaseMask) -> Bool {
        !databases.isDisjoint(with: wholeDatabases.used) || hashes.contains(LockSet.id(hash, slot))
            || wholeSlots.contains(UInt64(slot))
    }

    mutating func add(_ locks: LockSet) { change(by: 1, locks) }
    mutating func remove(_ locks: LockSet) { change(by: -1, locks) }

    /// Adds locks to a set that is counted already. The added locks must be in none of the set's databases.
    mutating func extend(by added: LockSet) {
        add(added)
        count -= 1
    }

    private mutating func change(by change: Int, _ locks: LockSet) {
        for id in locks.ids { hashes.add(change, to: id) }
        for slot in locks.keySlots { keySlots.add(change, to: UInt64(slot)) }
        for slot in locks.wholeSlots { wholeSlots.add(change, to: UInt64(slot)) }
        count += change
        databases.add(change, to: locks.databases)
        wholeDatabases.add(change, to: locks.wholeDatabases)
    }
}

private struct DatabaseCounter {
    private(set) var used = DatabaseMask()
    private var counts: [Int] = []

    mutating func add(_ change: Int, to databases: DatabaseMask) {
        for database in databases.numbers {
            while counts.count <= database { counts.append(0) }
            counts[database] += change
            assert(counts[database] >= 0)
            if counts[database] == 0 {
                used.remove(DatabaseMask(database))
            } else {
                used.insert(DatabaseMask(database))
            }
        }
    }
}

extension PinnedKeys {
    /// - Parameter change: 1 when the locks are taken, and −1 when they are released.
    func add(_ change: Int, _ locks: LockSet) {
        add(change, to: locks.hashes)
        if case let count = locks.wholeSlots.count + locks.wholeDatabases.rawValue.nonzeroBitCount, count > 0 {
            addUnlisted(change * count)
        }
    }
}
