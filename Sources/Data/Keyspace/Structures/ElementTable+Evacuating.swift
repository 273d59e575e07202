// Moves the blocks of a table of elements out of memory chunks that are being defragmented. These blocks are the
// directory, the buckets, and long elements.

extension ElementTable {
    /// Moves the blocks whose chunks are being defragmented. Begins at the bucket `index`, and stops when `budget` is
    /// spent.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from index: inout Int, budget: inout Int, memory: Memory) -> Bool {
        while index < bucketCount {
            guard budget > 0 else { return false }
            if index == 0 {
                evacuateDirectory(in: memory)
                evacuateLanes(in: memory)
            }
            if index % Self.pageSlots == 0, bucketCount > Self.pageSlots {
                evacuatePage(index / Self.pageSlots, in: memory)
            }
            budget -= unsafe evacuateBucket(slot(at: index), in: memory)
            index += 1
        }
        return true
    }

    private func evacuateDirectory(in memory: Memory) {
        unsafe memory.evacuate(head.pointee.directory, byteCount: head.pointee.directoryCapacity * 8) {
            unsafe head.pointee.directory = $0
        }
    }

    private func evacuatePage(_ number: Int, in memory: Memory) {
        unsafe memory.evacuate(page(number), byteCount: Self.pageSlots * 8) {
            unsafe head.pointee.directory.storeBytes(
                of: UInt(bitPattern: $0),
                toByteOffset: number * 8,
                as: UInt.self
            )
        }
    }

    /// Defragments one bucket and the blocks of its long elements. Returns the cost to subtract from the budget.
    @unsafe
    private func evacuateBucket(_ slot: UnsafeMutablePointer<UInt>, in memory: Memory) -> Int {
        guard let bucket = unsafe Bucket(slot) else { return 1 }
        unsafe memory.evacuate(bucket.base, byteCount: bucket.byteCount) { unsafe slot.pointee = UInt(bitPattern: $0) }
        guard unsafe head.pointee.outsideCount > 0, let bucket = unsafe Bucket(slot) else { return 1 }
        var count = 1
        _ = bucket.forEach(holdsValue: holdsValues) { _, stored in
            stored.evacuateBlock(in: memory)
            count += 1
            return true
        }
        return count
    }
}
