// Finds and removes the expired elements of a table.
//
// A large table is divided into lanes by the low bits of its buckets' numbers. For each lane it knows a time before
// which no element expires, and a search reads only the lanes that are due. A bucket and the one that is split off it
// differ only in their highest bit, so elements stay in their lane when the table grows or shrinks.

internal import ApusProtocol

extension ElementTable {
    private static let bucketsPerLane = 16
    private static let laneCounts = 16...16_384
    /// So many lanes that are not due cost one unit of the budget.
    private static let lanesPerUnit = 16

    /// The time between two searches for expired elements, in milliseconds. Without a pause, a large table in which
    /// elements expire all the time would take a whole core.
    var sweepPause: Int64 { Int64(count / 1024) }

    /// Continues the search for elements that expired before `now`, and removes them. Examines about `budget` elements.
    ///
    /// - Parameter onRemoval: receives the field of each element before it is removed.
    /// - Returns: the number of removed elements.
    func removeExpired(
        before now: Int64,
        budget: inout Int,
        in environment: TableEnvironment,
        onRemoval: (Bytes) -> Void
    ) -> Int {
        var removed = 0
        while let place = findExpired(before: now, budget: &budget, memory: environment.memory) {
            onRemoval(self[place].field)
            takeOut(at: place, memory: environment.memory)
            unsafe head.pointee.count -= 1
            removed += 1
        }
        for _ in 0..<removed { shrinkIfSparse(in: environment) }
        return removed
    }

    /// Continues the search for an element that expired before `now`. Examines about `budget` elements. The caller must
    /// remove the element, or set another expiry, before the search continues.
    ///
    /// - Returns: nil if the budget is spent. If some of it is left, nil means that the search has ended.
    func findExpired(before now: Int64, budget: inout Int, memory: Memory) -> ElementPosition? {
        while budget > 0, earliestExpiry < now {
            let index = unsafe head.pointee.sweepIndex
            if index == 0 {
                unsafe head.pointee.sweepEarliest = .max
                adaptLanes(memory: memory)
            }
            var cost = Self.mostElements
            var next = index + laneCount
            if let lanes = unsafe head.pointee.lanes, index < laneCount, unsafe lanes[index] >= now {
                unsafe head.pointee.sweepEarliest = min(head.pointee.sweepEarliest, lanes[index])
                (cost, next) = (index % Self.lanesPerUnit == 0 ? 1 : 0, bucketCount)
            } else if let place = findExpired(before: now, inBucket: index) {
                budget -= 1
                return place
            }
            if next >= bucketCount { next = (index + 1) & (laneCount - 1) }
            unsafe head.pointee.sweepIndex = next
            if next == 0 {
                unsafe head.pointee.earliestExpiry = volatileCount == 0 ? .max : head.pointee.sweepEarliest
                guard sweepPause == 0 else { break }
            }
            budget -= cost
        }
        return nil
    }

    /// Returns the first element of a bucket that expired before `now`. If there is none, notes the bucket's earliest
    /// expiry. The first bucket of a lane begins the lane's time anew.
    private func findExpired(before now: Int64, inBucket index: Int) -> ElementPosition? {
        var (found, earliest): (Int?, Int64) = (nil, .max)
        if index < bucketCount, let bucket = unsafe Bucket(slot(at: index)) {
            _ = bucket.forEach(holdsValue: holdsValues) { offset, stored in
                guard stored.hasExpiry, let expiry = stored.element.expiry else { return true }
                if expiry < now { found = offset } else { earliest = min(earliest, expiry) }
                return found == nil
            }
        }
        if let found { return unsafe ElementPosition(slot: slot(at: index), offset: found, lowBits: index) }
        if index < laneCount { unsafe head.pointee.lanes?[index] = .max }
        lowerEarliest(to: earliest, inLaneOf: index)
        return nil
    }

    // MARK: Lanes

    private var laneCount: Int { unsafe Int(head.pointee.laneMask) + 1 }
    var laneUsedBytes: Int { laneCount == 1 ? 0 : SizeClass.byteCount(laneCount * 8) }

    /// Notes an expiry for the current search, and for the lane of a hash or bucket.
    func lowerEarliest(to expiry: Int64, inLaneOf lowBits: Int) {
        unsafe head.pointee.sweepEarliest = min(head.pointee.sweepEarliest, expiry)
        guard let lanes = unsafe head.pointee.lanes else { return }
        let lane = lowBits & (laneCount - 1)
        unsafe lanes[lane] = min(lanes[lane], expiry)
    }

    /// Returns a time before which no element of a bucket expires. The time of a lane is incomplete while the search is
    /// in it, so that lane gives `Int64.min`.
    func earliestExpiry(besideSweep bucket: Int) -> Int64 {
        isInSweptLane(bucket) ? .min : unsafe head.pointee.lanes?[bucket & (laneCount - 1)] ?? .min
    }

    private func isInSweptLane(_ bucket: Int) -> Bool {
        let index = unsafe head.pointee.sweepIndex
        return index >= laneCount && (index ^ bucket) & (laneCount - 1) == 0
    }

    /// Notes that the elements of the last bucket, which has the number `index`, have moved to its parent.
    func didMerge(_ index: Int, memory: Memory) {
        // The search may have passed the parent already, and would miss these elements.
        if isInSweptLane(index) { lowerEarliest(to: earliestExpiry, inLaneOf: index) }
        guard laneCount > 1, index <= 2 * laneCount else { return }
        freeLanes(memory: memory)
        unsafe head.pointee.sweepIndex = 0
    }

    /// Replaces the lanes if their number no longer suits the table. All new lanes are due. No search may be under way.
    private func adaptLanes(memory: Memory) {
        let fitting = min(bucketCount / Self.bucketsPerLane, Self.laneCounts.upperBound)
        guard fitting >= max(Self.laneCounts.lowerBound, 2 * laneCount) else { return }
        freeLanes(memory: memory)
        let count = 1 << (Int.bitWidth - 1 - fitting.leadingZeroBitCount)
        unsafe head.pointee.lanes = memory.allocate(count * 8).initializeMemory(
            as: Int64.self,
            repeating: .min,
            count: count
        )
        unsafe head.pointee.laneMask = Int32(count - 1)
        unsafe head.pointee.usedBytes += laneUsedBytes
    }

    func freeLanes(memory: Memory) {
        guard let lanes = unsafe head.pointee.lanes else { return }
        unsafe head.pointee.usedBytes -= laneUsedBytes
        unsafe memory.free(lanes, byteCount: laneCount * 8)
        unsafe head.pointee.lanes = nil
        unsafe head.pointee.laneMask = 0
    }

    func evacuateLanes(in memory: Memory) {
        guard let lanes = unsafe head.pointee.lanes else { return }
        unsafe memory.evacuate(lanes, byteCount: laneCount * 8) {
            unsafe head.pointee.lanes = $0.assumingMemoryBound(to: Int64.self)
        }
    }
}
