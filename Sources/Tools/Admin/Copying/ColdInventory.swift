// Finds out whether data fit on a node with cold values. Its room counts only for the values that can use it.

internal import ApusCluster
internal import ApusKeyspace
internal import ApusProtocol
internal import CApusZstd

struct ColdInventory: Sendable {
    /// Values are compressed together in blocks of this size, which saves about as much as a node's dictionary.
    private static let blockByteCount = 128 << 10
    /// One of so many blocks is compressed.
    private static let blockStride = 16
    /// The head of a record or of a packed value.
    private static let bytesPerValue = 12
    /// The memory of a key whose value is cold.
    private static let coldKeyBytes = 64

    private var slots = [ColdFootprint](repeating: ColdFootprint(), count: slotCount)
    private var block: [UInt8] = []
    private var skippedBytes = 0
    private var (plainBytes, packedBytes) = (0, 0)

    mutating func add(_ footprint: ColdFootprint, to slot: Int) { slots[slot].add(footprint) }

    mutating func sample(_ plain: Bytes) {
        guard skippedBytes <= 0 else { return skippedBytes -= plain.count }
        block.append(plain)
        packedBytes += Self.bytesPerValue
        guard block.count >= Self.blockByteCount else { return }
        var packed = [UInt8](repeating: 0, count: ZSTD_compressBound(block.count))
        let count = unsafe ZSTD_compress(&packed, packed.count, block, block.count, 3)
        packedBytes += count > 0 ? count : block.count
        plainBytes += block.count
        skippedBytes = (Self.blockStride - 1) * exchange(&block, with: []).count
    }

    mutating func merge(_ other: ColdInventory) {
        for slot in slots.indices { slots[slot].add(other.slots[slot]) }
        plainBytes += other.plainBytes
        packedBytes += other.packedBytes
    }

    /// Compares the keys of some slots with the room of a primary: that of its memory if it is too small, or else all of it.
    ///
    /// - Parameters:
    ///   - extraBytes: further memory, for indexes and buffers.
    ///   - freedShare: the part of the present data that gives way, from 0 to 1.
    func compare(_ wanted: SlotSet, with owner: Survey.Node, packs: Bool, extraBytes: Int, freedShare: Double) -> (
        needed: Int, room: Int
    ) {
        func figure(_ name: String) -> Double { Double(max(0, owner.info.number(name))) }
        let sum = wanted.reduce(into: ColdFootprint()) { $0.add(slots[$1]) }
        let ratio = packs && plainBytes > 0 ? min(1, Double(packedBytes) / Double(plainBytes)) : 1
        let (dataset, resident) = (figure("used_memory_dataset"), Double(sum.residentBytes + extraBytes))
        let memory = figure("maxmemory") - figure("used_memory") + figure("mem_not_counted_for_evict") + dataset
        let stuck = min(dataset, figure("never_cold_bytes") + Double(Self.coldKeyBytes) * Double(owner.info.keyCount))
        var (needed, room) = (resident, memory - (1 - freedShare) * stuck)
        if needed <= room {
            let unpacked = max(0, dataset - stuck - figure("packed_bytes"))
            let present = dataset - (1 - ratio) * unpacked + min(figure("tiered_bytes"), figure("tiered_plain_bytes"))
            needed += 1.02 * (ratio * Double(sum.packableBytes) + Double(sum.largeBytes))
            // The tier keeps a sixteenth free for its compaction.
            room = memory + figure("tier_limit_bytes") * 15 / 16 - (1 - freedShare) * present
        }
        return (Int(min(needed, 0x1p56)), Int(min(max(0, room), 0x1p56)))
    }
}
