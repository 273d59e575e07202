// Counts the work and the memory of a query, so that it neither delays other clients, runs without end, nor costs keys.

internal import ApusCommands
internal import ApusScatterGather
internal import ApusSystem

/// A step takes about 3 ns, like the reading of one posting. Thread: one at a time.
final class Budget {
    /// About a millisecond.
    private static let quickStepCount = 400_000

    private let isQuick: Bool
    /// In monotonic milliseconds.
    private let deadline: Int64
    /// Whether no client waits for the result any more.
    private let isAbandoned: () -> Bool
    private var stepsLeft = Budget.quickStepCount
    /// Nil for no limit.
    let memory: QueryMemory?
    private let reservation: QueryMemory.Reservation

    /// - Parameter isQuick: whether the work ends with `takesLong` after a millisecond.
    init(
        isQuick: Bool,
        deadline: Int64 = .max,
        memory: QueryMemory? = nil,
        isAbandoned: @escaping () -> Bool = { false }
    ) {
        self.memory = memory
        reservation = QueryMemory.Reservation(in: memory)
        self.isQuick = isQuick
        self.deadline = deadline
        self.isAbandoned = isAbandoned
    }

    static var now: Int64 { Clock.monotonicNanoseconds() / 1_000_000 }

    /// Announces work before it is done.
    @inline(__always)
    func spend(_ stepCount: Int) throws {
        stepsLeft &-= stepCount
        if stepsLeft < 0 { try renew() }
    }

    var heldByteCount: Int { reservation.byteCount }

    /// Announces memory that the query keeps until `release`, or until its end.
    @inline(__always)
    func hold(_ byteCount: Int) throws { try reservation.grow(by: byteCount) }

    func release(_ byteCount: Int) { reservation.shrink(by: byteCount) }

    @inline(never)
    private func renew() throws {
        guard !isQuick else { throw SearchError.takesLong }
        try checkTime()
        stepsLeft = Self.quickStepCount
    }

    func checkTime() throws {
        guard Self.now <= deadline, !isAbandoned(), !Lifecycle.hasEndedForThisThread else { throw SearchError.timeout }
    }
}
