// The parts of a `Batch` that are on their way. Decides whether the next one may join them.

struct InFlight {
    private var count = 0
    /// The lane of all parts since none was in flight; nil if they have several.
    private var commonLane: Int?
    /// The same for their command.
    private var commonOperation: Int?
    /// A bit for the slot of each read. Slots share bits, which can only make a write wait needlessly.
    private var readSlots = SIMD16<UInt64>.zero
    private var hasReads = false
    /// See `BatchPlan.isBarrier`.
    private var hasBarrier = false

    var isEmpty: Bool { count == 0 }

    @inline(__always)
    func admits(_ part: BatchPlan.Part, _ plan: BatchPlan, lane: Int, isStrict: Bool) -> Bool {
        guard count > 0 else { return true }
        if isStrict, commonOperation != part.operation, commonLane != lane || part.isPiece { return false }
        if !isStrict, commonLane != lane, hasBarrier || plan.isBarrier(part) { return false }
        guard part.writes, hasReads, !plan.overtakesReads else { return true }
        return !isRead(part.slot) && (part.keys.count <= 1 || !plan.slots(of: part).contains(where: isRead))
    }

    /// - Parameter keys: the keys of the plan. Passing the whole plan would copy it.
    @inline(__always)
    mutating func add(_ part: BatchPlan.Part, isBarrier: Bool, keys: [BatchPlan.Key], lane: Int) {
        if count == 0 {
            hasBarrier = false
            commonLane = lane
            commonOperation = part.operation
            if exchange(&hasReads, with: false) { readSlots = .zero }
        }
        if commonLane != lane { commonLane = nil }
        if commonOperation != part.operation { commonOperation = nil }
        count += 1
        if isBarrier { hasBarrier = true }
        guard !part.writes else { return }
        noteRead(part.slot)
        for index in part.keys { noteRead(keys[index].slot) }
    }

    mutating func removeOne() {
        assert(count > 0)
        count -= 1
    }

    private func isRead(_ slot: Int) -> Bool { readSlots[slot >> 6 & 15] >> UInt64(slot & 63) & 1 != 0 }

    private mutating func noteRead(_ slot: Int) {
        readSlots[slot >> 6 & 15] |= 1 << UInt64(slot & 63)
        hasReads = true
    }
}
