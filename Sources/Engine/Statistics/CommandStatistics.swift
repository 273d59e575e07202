// The number, the duration and the failures of each command's calls, counted by one thread.

/// Calls, time, refusals and failures per command, by the command's number.
///
/// Memory: owns its blocks. Thread: its executor's; other threads get a `Snapshot`.
@safe
public struct CommandStatistics: ~Copyable {
    public struct Counts: Sendable {
        // `calls` and `ticks` are not adjacent, because the compiler would update them with a slower vector addition.
        public var calls: Int64 = 0
        public var refused: Int64 = 0
        /// In ticks of the processor's counter.
        public var ticks: UInt64 = 0
        public var failed: Int64 = 0
    }

    /// The calls of one command.
    public struct Usage: Sendable {
        /// The command's number.
        public let index: Int
        public fileprivate(set) var counts: Counts
        /// Nil if no time was recorded, or if the durations were not asked for.
        public fileprivate(set) var durations: LatencyDistribution?

        fileprivate mutating func add(_ other: Usage) {
            counts.calls += other.counts.calls
            counts.ticks += other.counts.ticks
            counts.refused += other.counts.refused
            counts.failed += other.counts.failed
            durations = LatencyDistribution(sumOf: [durations, other.durations].compactMap { $0 })
        }
    }

    /// How much a snapshot tells about each command.
    public enum Detail: Sendable { case none, counts, durations }

    /// The counts until now.
    public struct Snapshot: Sendable {
        /// The commands that were called or refused, in the order of their numbers.
        public fileprivate(set) var commands: [Usage] = []
        /// The number and the duration of the calls of all commands.
        public fileprivate(set) var total: Int64 = 0
        public fileprivate(set) var ticks: UInt64 = 0
        /// Error replies by their code.
        public fileprivate(set) var errors: [[UInt8]: Int64]
        public fileprivate(set) var errorTotal: Int64

        /// The sums of all `snapshots`.
        public init(sumOf snapshots: [Snapshot]) {
            self = snapshots[0]
            for other in snapshots.dropFirst() {
                let both = (commands + other.commands).sorted { $0.index < $1.index }
                commands = both.reduce(into: []) { sums, usage in
                    if sums.last?.index == usage.index { sums[sums.count - 1].add(usage) } else { sums.append(usage) }
                }
                errors.merge(other.errors, uniquingKeysWith: +)
                errorTotal += other.errorTotal
                (total, ticks) = (total &+ other.total, ticks &+ other.ticks)
            }
        }

        fileprivate init(errors: [[UInt8]: Int64], errorTotal: Int64) {
            (self.errors, self.errorTotal) = (errors, errorTotal)
        }
    }

    private let counts: UnsafeMutablePointer<Counts>
    private let commandCount: Int
    /// A histogram for each command, or nil. The array owns a reference to each.
    private let histograms: UnsafeMutablePointer<Unmanaged<LatencyHistogram>?>
    /// Error replies by their code.
    private(set) var errors: [[UInt8]: Int64] = [:]
    private(set) var errorTotal: Int64 = 0

    init(commandCount: Int) {
        self.commandCount = commandCount
        unsafe counts = .allocate(capacity: max(1, commandCount))
        unsafe counts.initialize(repeating: Counts(), count: commandCount)
        unsafe histograms = .allocate(capacity: max(1, commandCount))
        unsafe histograms.initialize(repeating: nil, count: commandCount)
    }

    deinit {
        for index in 0..<commandCount { unsafe histograms[index]?.release() }
        unsafe histograms.deallocate()
        unsafe counts.deallocate()
    }

    subscript(index: Int) -> Counts {
        precondition(index >= 0 && index < commandCount, "no command has this index")
        return unsafe counts[index]
    }

    public func snapshot(ofEachCommand detail: Detail) -> Snapshot {
        var snapshot = Snapshot(errors: errors, errorTotal: errorTotal)
        for index in 0..<commandCount {
            let counts = unsafe counts[index]
            guard counts.calls | counts.refused | counts.failed != 0 else { continue }
            snapshot.total &+= counts.calls
            snapshot.ticks &+= counts.ticks
            guard detail != .none else { continue }
            let durations = detail == .durations ? durations(of: index) : nil
            snapshot.commands.append(Usage(index: index, counts: counts, durations: durations))
        }
        return snapshot
    }

    /// Returns nil if no time of the command was recorded.
    public func durations(of index: Int) -> LatencyDistribution? {
        precondition(index >= 0 && index < commandCount, "no command has this index")
        return unsafe histograms[index]?.takeUnretainedValue().distribution
    }

    /// The number of calls of all commands on this thread.
    public var total: Int64 { (0..<commandCount).reduce(0) { unsafe $0 &+ counts[$1].calls } }

    /// - Parameter ticks: the duration of all `calls` together.
    @inline(__always)
    mutating func count(_ index: Int, calls: Int = 1, ticks: UInt64, isTracked: Bool) {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: commandCount), "no command has this index")
        unsafe counts[index].calls &+= Int64(calls)
        unsafe counts[index].ticks &+= ticks
        guard isTracked else { return }
        let histogram = unsafe histograms[index] ?? makeHistogram(index)
        unsafe histogram._withUnsafeGuaranteedRef { calls == 1 ? $0.record(ticks) : $0.record(ticks, of: calls) }
    }

    @unsafe @inline(never)
    private mutating func makeHistogram(_ index: Int) -> Unmanaged<LatencyHistogram> {
        let histogram = unsafe Unmanaged.passRetained(LatencyHistogram())
        unsafe histograms[index] = histogram
        return unsafe histogram
    }

    mutating func countRefusal(_ index: Int) { unsafe counts[index].refused += 1 }
    /// Counts the failure of a call that was counted already.
    mutating func countFailure(_ index: Int) { unsafe counts[index].failed += 1 }

    mutating func countError(_ code: [UInt8]) {
        errorTotal += 1
        // The number of distinct codes is limited, because a script could produce any number of them. Redis has the
        // same limit.
        if errors[code] == nil, errors.count >= 128 { return }
        errors[code, default: 0] += 1
    }

    mutating func reset() {
        unsafe counts.update(repeating: Counts(), count: commandCount)
        for index in 0..<commandCount { resetHistogram(index) }
        errors = [:]
        errorTotal = 0
    }

    mutating func resetHistogram(_ index: Int) {
        unsafe histograms[index]?.release()
        unsafe histograms[index] = nil
    }
}
