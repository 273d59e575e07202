// Computes the hash and the slot of a key.

internal import ApusProtocol

/// The hash function and the mapping from keys to slots, which all partitions of a node share.
@usableFromInline
struct KeyLocator {
    let hasher: KeyHasher
    /// The number of slots minus one.
    let slotMask: Int
    let usesHashSlots: Bool
    /// The tables keep it alive. A strong reference would cost each copy of the locator a retain.
    @usableFromInline @safe unowned(unsafe) let cell: PlacementCell

    init(seed: UInt64, _ tables: TableArray, usesHashSlots: Bool) {
        hasher = KeyHasher(seed: seed)
        slotMask = tables.slotMask
        cell = tables.placement
        self.usesHashSlots = usesHashSlots
    }

    @inline(__always)
    func key(_ bytes: Bytes, in database: Int) -> Key {
        let hash = hasher.hash(of: bytes)
        guard usesHashSlots else { return Key(bytes: bytes, hash: hash, slot: slotOutsideCluster(of: hash)) }
        return Key(
            bytes: bytes,
            hash: hash,
            slot: database == 0 ? hashSlot(of: bytes) : cell.slot(of: bytes, in: database)
        )
    }

    /// The slot of a key outside a cluster. It uses other bits of the hash than a table does.
    @inline(__always)
    func slotOutsideCluster(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 40) & slotMask }
}
