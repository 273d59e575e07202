// Says how long ago a logical time was. A wrong wall clock of any member can make the logical clock jump by years.

struct LogicalAges {
    private static let (leastJumpMilliseconds, jumpLimit) = (Int64(1000), 16)

    private var last: ArchiveInstant?
    /// The logical times in which no time has passed, the oldest first.
    private var jumps: [Range<Int64>] = []

    mutating func note(_ now: ArchiveInstant) {
        guard let last = exchange(&last, with: now), case let expected = last.logical + now.steady - last.steady,
            now.logical - expected > Self.leastJumpMilliseconds
        else { return }
        jumps = jumps.suffix(Self.jumpLimit - 1) + [expected..<now.logical]
    }

    /// In milliseconds.
    func age(of time: Int64, at now: ArchiveInstant) -> Int64 {
        var present = self
        present.note(now)
        let passed = min(time, now.logical)..<now.logical
        return Int64(present.jumps.reduce(passed.count) { $0 - $1.clamped(to: passed).count })
    }

    /// Returns the logical time of so many milliseconds ago.
    func time(aged age: Int64, at now: ArchiveInstant) -> Int64 {
        jumps.reversed().reduce(now.logical - age) { $0 < $1.upperBound ? $0 - Int64($1.count) : $0 }
    }
}
