// The keys that a command or a transaction may touch on one node, and the sum of several such sets.

internal import ApusCommands
internal import ApusEngine
public import ApusKeyspace
internal import ApusProtocol

/// Keys are named by their hashes, in all databases. If two keys share a hash, a command waits needlessly.
public struct LockSet: Equatable, Sendable {
    private(set) var hashes: [UInt64] = []
    /// The slot of each hash.
    private(set) var keySlots: [Int] = []
    /// The slots of which any key may be touched.
    private(set) var wholeSlots: [Int] = []
    public var isEverything = false

    public init() {}

    init(of work: WorkUnit, _ shard: ShardAccess) {
        let isTentative = shard.runsScriptsTentatively(work)
        work.forEachCommand { command, arguments in
            // Such a script is undone if it meets another locked key.
            guard command.flags.contains(.runsScript), isTentative else { return add(command, arguments, shard) }
            command.forEachKey(in: arguments) { add(shard.partitions.key(arguments[$0])) }
        }
        for name in work.otherKeys { shard.withKey(name) { add($0) } }
    }

    public var isEmpty: Bool { hashes.isEmpty && wholeSlots.isEmpty && !isEverything }
    /// The slots that are named. Each may appear several times.
    public var slots: [Int] { wholeSlots.isEmpty ? keySlots : keySlots + wholeSlots }

    public mutating func add(_ key: Key) {
        hashes.append(key.hash)
        keySlots.append(key.slot)
    }

    public mutating func add(slot: Int) { wholeSlots.append(slot) }

    mutating func formUnion(_ other: LockSet) {
        hashes += other.hashes
        keySlots += other.keySlots
        wholeSlots += other.wholeSlots
        isEverything = isEverything || other.isEverything
    }

    func filter(hashes keepsHash: (UInt64) -> Bool, slots keepsSlot: (Int) -> Bool, everything: Bool) -> LockSet {
        var kept = LockSet()
        for (hash, slot) in zip(hashes, keySlots) where keepsHash(hash) {
            kept.hashes.append(hash)
            kept.keySlots.append(slot)
        }
        kept.wholeSlots = wholeSlots.filter(keepsSlot)
        kept.isEverything = isEverything && everything
        return kept
    }

    /// Adds all keys that a command may touch.
    mutating func add(_ command: Command, _ arguments: Arguments, _ shard: ShardAccess) {
        if case .nothing = command.scope { return }
        command.forEachKey(in: arguments) { add(shard.partitions.key(arguments[$0])) }
        addUndeclaredKeys(of: command, arguments, shard)
    }

    mutating func addUndeclaredKeys(of command: Command, _ arguments: Arguments, _ shard: ShardAccess) {
        switch shard.reach(of: command, arguments) {
        case .none: break
        case .slotsOfKeys: command.forEachKey(in: arguments) { add(slot: hashSlot(of: arguments[$0])) }
        case .slot(let slot): add(slot: slot)
        case .everything: isEverything = true
        }
    }

    public func partitions(of partitions: Partitions) -> PartitionSet {
        guard !isEverything else { return partitions.all }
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
    private var everythingCount = 0

    var isEmpty: Bool { count == 0 }

    func overlaps(_ locks: LockSet) -> Bool {
        guard count > 0, !locks.isEmpty else { return false }
        return locks.isEverything || everythingCount > 0 || locks.hashes.contains(where: hashes.contains)
            || !wholeSlots.isEmpty && locks.slots.contains { wholeSlots.contains(UInt64($0)) }
            || locks.wholeSlots.contains { keySlots.contains(UInt64($0)) }
    }

    func covers(_ hash: UInt64, in slot: Int) -> Bool {
        everythingCount > 0 || hashes.contains(hash) || wholeSlots.contains(UInt64(slot))
    }

    mutating func add(_ locks: LockSet) { change(by: 1, locks) }
    mutating func remove(_ locks: LockSet) { change(by: -1, locks) }

    /// Adds locks to a set that is counted already.
    mutating func extend(by added: LockSet) {
        add(added)
        count -= 1
    }

    private mutating func change(by change: Int, _ locks: LockSet) {
        for hash in locks.hashes { hashes.add(change, to: hash) }
        for slot in locks.keySlots { keySlots.add(change, to: UInt64(slot)) }
        for slot in locks.wholeSlots { wholeSlots.add(change, to: UInt64(slot)) }
        count += change
        if locks.isEverything { everythingCount += change }
    }
}

extension PinnedKeys {
    /// - Parameter change: 1 when the locks are taken, and −1 when they are released.
    func add(_ change: Int, _ locks: LockSet) {
        add(change, to: locks.hashes)
        if case let count = locks.wholeSlots.count + (locks.isEverything ? 1 : 0), count > 0 {
            addUnlisted(change * count)
        }
    }
}
