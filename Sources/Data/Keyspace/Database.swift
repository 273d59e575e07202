// A database of one partition: its tables, and sums over them that make it cheap to count and to choose keys.

internal import ApusProtocol

/// A table for each slot of the partition.
///
/// Memory: owned by the keyspace, which calls `free` when the tables are empty. The tables themselves are in the node's
/// `TableArray`. Invariant: the sums match the tables.
@safe
struct Database {
    /// The number of slots in a group. Keys are also counted by group. So the *n*-th key, or the next slot with keys,
    /// is found in a few hundred steps instead of 16384.
    static let slotsPerGroup = 128

    private let tableBase: UnsafeMutablePointer<Table>
    private let groupBase: UnsafeMutablePointer<Int>
    /// The number of slots in all partitions, minus one.
    let slotMask: Int
    /// The first slot of the partition. The partition also has every `slotStep`-th slot after it.
    private let firstSlot: Int
    private let slotStep: Int
    private(set) var keyCount = 0
    private(set) var volatileCount = 0
    /// The number of keys in hidden slots, which are being imported. `keyCount` and `volatileCount` exclude these keys.
    private(set) var hiddenKeyCount = 0
    /// The account of the database. `Keyspace.usedBytes(in:)` adds the latest changes.
    var usedBytes = 0

    /// The position at which active expiry continues: a slot, and a bucket of its table.
    var expirySlot = 0
    var expiryBucket = 0
    /// Counts of the entries that active expiry has examined last.
    var recentExpiries = ExpiryTally()
    /// The estimated average remaining lifetime of the keys with an expiry, in milliseconds.
    var averageTTL: Int64 = 0

    /// The keys of the visible hashes and sets that have fields with an expiry. Each has a time before which none of its fields
    /// expires. Nil if there are no such hashes.
    var volatileCollections: ElementTable?
    /// The time in which `volatileCollections` is not searched, in Unix milliseconds.
    var fieldSweepPause: Range<Int64> = 0..<0
    var volatileSetCount = 0
    var blessed = BlessedCounts()

    /// - Parameter tables: the tables of this database in all partitions.
    init(tables: UnsafeMutablePointer<Table>, slotMask: Int, partition: Int, of partitionCount: Int, memory: Memory) {
        unsafe tableBase = tables
        self.slotMask = slotMask
        firstSlot = partition
        slotStep = partitionCount
        let groupCount = Database.group(of: slotMask) + 1
        unsafe groupBase = memory.allocate(groupCount * 8).assumingMemoryBound(to: Int.self)
        unsafe groupBase.initialize(repeating: 0, count: groupCount)
    }

    func free(memory: Memory) {
        assert(volatileCollections == nil)
        unsafe memory.free(groupBase, byteCount: (Database.group(of: slotMask) + 1) * 8)
    }

    /// The table of `slot`. The number is taken modulo the number of slots.
    subscript(slot: Int) -> Table {
        @inline(__always) unsafeAddress { unsafe UnsafePointer(tableBase + (slot & slotMask)) }
        @inline(__always) nonmutating unsafeMutableAddress { unsafe tableBase + (slot & slotMask) }
    }

    /// The address of the table of `slot`. It is valid as long as the keyspace.
    @inline(__always)
    func address(ofSlot slot: Int) -> UnsafePointer<Table> { unsafe UnsafePointer(tableBase + (slot & slotMask)) }

    /// Adds `keys` to the number of keys in `slot`, and `volatile` to the number of keys with an expiry. Both may be
    /// negative. For a hidden slot, only `hiddenKeyCount` changes.
    @inline(__always)
    mutating func adjust(slot: Int, keys: Int, volatile: Int) {
        if self[slot].isHidden { return hiddenKeyCount += keys }
        keyCount += keys
        volatileCount += volatile
        unsafe groupBase[Database.group(of: slot & slotMask)] += keys
    }

    static func group(of slot: Int) -> Int { slot / slotsPerGroup }

    /// The slots of the partition.
    var slots: StrideThrough<Int> { stride(from: firstSlot, through: slotMask, by: slotStep) }

    /// The first slot of the partition from `start` on. It is above `slotMask` if there is none.
    func ownSlot(from start: Int) -> Int { start + (firstSlot - start) & (slotStep - 1) }

    /// The partition's first slot from `start` on that has keys. Hidden slots count only with `includingHidden`.
    func slotWithKeys(from start: Int, includingHidden: Bool = false) -> Int? {
        var slot = ownSlot(from: start)
        let areGroupsComplete = !includingHidden || hiddenKeyCount == 0
        while slot <= slotMask {
            if areGroupsComplete, slot % Database.slotsPerGroup == firstSlot,
                unsafe groupBase[Database.group(of: slot)] == 0
            {
                slot += Database.slotsPerGroup
            } else if self[slot].count == 0 || self[slot].isHidden && !includingHidden {
                slot += slotStep
            } else {
                return slot
            }
        }
        return nil
    }

    /// The slot of the key with the number `rank`, counted from 0 slot by slot. There must be more than `rank` keys.
    func slot(ofKey rank: Int) -> Int {
        var rest = rank
        var group = 0
        while unsafe rest >= groupBase[group] {
            unsafe rest -= groupBase[group]
            group += 1
        }
        var slot = group * Database.slotsPerGroup + firstSlot
        while self[slot].isHidden || rest >= self[slot].count {
            if !self[slot].isHidden { rest -= self[slot].count }
            slot += slotStep
        }
        return slot
    }
}
