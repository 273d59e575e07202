// Reserves the memory of the rows of one series while they grow.

internal import ApusCommands

struct RowMemory {
    private let reservation: QueryMemory.Reservation
    private var reservedByteCount = 0
    private(set) var isExhausted = false

    init(_ reservation: QueryMemory.Reservation) { self.reservation = reservation }

    /// Returns whether the rows may have this size.
    @inline(__always)
    mutating func covers(_ byteCount: Int) -> Bool {
        if byteCount > reservedByteCount { reserve(byteCount) }
        return !isExhausted
    }

    /// It takes an eighth more than it needs, so that few samples pay for a call.
    @inline(never)
    private mutating func reserve(_ byteCount: Int) {
        let wanted = byteCount + byteCount / 8
        do { try reservation.grow(by: wanted - reservedByteCount) } catch { return isExhausted = true }
        reservedByteCount = wanted
    }
}
