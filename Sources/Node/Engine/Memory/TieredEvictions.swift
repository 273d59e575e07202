// Decides whether an eviction may take keys whose values are on the disk. They free its space, but hardly any memory.

internal import ApusKeyspace

struct TieredEvictions {
    /// The usual memory of a key whose value is on the disk.
    private static let keyBytes = 80
    /// If so many evicted bytes have not made room on the disk, keys in memory must take their turn.
    private static let greatestLead = 2 << 20

    /// The evicted bytes of the disk since it last had room, less the memory that evictions have freed.
    private var lead = 0
    /// The search for other keys visits all of them if there are none, so it pauses until then.
    private var nextSearch: Int64 = 0

    func spares(in store: any ColdStore, _ memory: MemoryBudget, at now: Int64) -> Bool {
        guard store.hasTier, now >= nextSearch, case let count = store.tiered.valueCount, count > 0 else {
            return false
        }
        guard store.hasRoomOnDisk || store.tierFailure != nil else { return lead > Self.greatestLead }
        return count * Self.keyBytes < memory.roomWithoutKeys / 2
    }

    mutating func noteEviction(ofDisk diskBytes: Int, memory memoryBytes: Int, hasMadeRoom: Bool) {
        lead = hasMadeRoom ? 0 : min(2 * Self.greatestLead, max(0, lead + diskBytes - memoryBytes))
    }

    mutating func noteLackOfOtherKeys(at now: Int64) { nextSearch = now + 1000 }
}
