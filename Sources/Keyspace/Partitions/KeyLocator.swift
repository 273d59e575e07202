// Computes the hash and the slot of a key.

internal import ApusProtocol

/// The hash function and the mapping from keys to slots, which all partitions of a node share.
struct KeyLocator {
    let hasher: KeyHasher
    /// The number of slots minus one.
    let slotMask: Int
    let usesHashSlots: Bool

    init(seed: UInt64, slotMask: Int, usesHashSlots: Bool) {
        hasher = KeyHasher(seed: seed)
        self.slotMask = slotMask
        self.usesHashSlots = usesHashSlots
    }

    @inline(__always)
    func key(_ bytes: Bytes) -> Key {
        let hash = hasher.hash(of: bytes)
        return Key(bytes: bytes, hash: hash, slot: usesHashSlots ? hashSlot(of: bytes) : slotOutsideCluster(of: hash))
    }

    /// The slot of a key outside a cluster. It uses other bits of the hash than a table does.
    @inline(__always)
    func slotOutsideCluster(of hash: UInt64) -> Int { Int(truncatingIfNeeded: hash >> 40) & slotMask }
}
