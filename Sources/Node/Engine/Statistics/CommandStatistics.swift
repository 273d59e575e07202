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

        fileprivate mutating func addCalls(of other: Counts) {
            calls &+= other.calls
            refused &+= other.refused
            failed &+= other.failed
        }
    }

    /// The calls of one command.
    public struct Usage: Sendable {
        /// The command's number.
        public let index: Int
        public fileprivate(set) var counts: Counts
        /// Nil if no time was recorded, or if the durations were not asked for.
        public fileprivate(set) var durations: LatencyDistribution?

        fileprivate mutating func add(_ other: Usage) {
            counts.addCalls(of: other.counts)
            counts.ticks += other.counts.ticks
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
    /// Whether each `CallSource` has a part of `counts` and `histograms`. Otherwise all calls are those of clients.
    let separatesSources: Bool
    private let capacity: Int
    /// A histogram for each command, or nil. The array owns a reference to each.
    private let histograms: UnsafeMutablePointer<Unmanaged<LatencyHistogram>?>
    /// For each source, the error replies by their code, and their number.
    private var errors: [(codes: [[UInt8]: Int64], total: Int64)] = CallSource.allCases.map { _ in ([:], 0) }
    /// Those of all commands that have run here.
    private(set) var errorTotal: Int64 = 0

    init(commandCount: Int, separatesSources: Bool = false) {
        self.commandCount = commandCount
        self.separatesSources = separatesSources
        capacity = commandCount * (separatesSources ? CallSource.allCases.count : 1)
        unsafe counts = .allocate(capacity: max(1, capacity))
        unsafe counts.initialize(repeating: Counts(), count: capacity)
        unsafe histograms = .allocate(capacity: max(1, capacity))
        unsafe histograms.initialize(repeating: nil, count: capacity)
    }

    deinit {
        for index in 0..<capacity { unsafe histograms[index]?.release() }
        unsafe histograms.deallocate()
        unsafe counts.deallocate()
    }

    subscript(index: Int, source: CallSource = .client) -> Counts { unsafe counts[place(of: index, source)] }

    @inline(__always)
    private func place(of index: Int, _ source: CallSource) -> Int {
        let place = source.rawValue &* commandCount &+ index
        precondition(UInt(bitPattern: place) < UInt(bitPattern: capacity), "no command has this index")
        return place
    }

    private func kept(_ sources: [CallSource]) -> [CallSource] { separatesSources ? sources : [.client] }

    public func snapshot(ofEachCommand detail: Detail, in view: StatisticsView = .node) -> Snapshot {
        let (counted, timed) = (kept(view.counted), kept(view.timed))
        var snapshot = Snapshot(errors: [:], errorTotal: 0)
        for source in counted {
            snapshot.errors.merge(errors[source.rawValue].codes, uniquingKeysWith: +)
            snapshot.errorTotal += errors[source.rawValue].total
        }
        for index in 0..<commandCount {
            var counts = unsafe counts[index]
            if separatesSources {
                for source in counted.dropFirst() { counts.addCalls(of: self[index, source]) }
                for source in timed.dropFirst() { counts.ticks &+= self[index, source].ticks }
            }
            guard counts.calls | counts.refused | counts.failed != 0 || counts.ticks != 0 else { continue }
            snapshot.total &+= counts.calls
            snapshot.ticks &+= counts.ticks
            guard detail != .none else { continue }
            let durations = detail == .durations ? durations(of: index, in: view) : nil
            snapshot.commands.append(Usage(index: index, counts: counts, durations: durations))
        }
        return snapshot
    }

    /// Returns nil if no time of the command was recorded.
    public func durations(of index: Int, in view: StatisticsView = .node) -> LatencyDistribution? {
        LatencyDistribution(
            sumOf: kept(view.timed).compactMap {
                unsafe histograms[place(of: index, $0)]?.takeUnretainedValue().distribution
            }
        )
    }

    /// The number of calls of all commands on this thread.
    public func total(in view: StatisticsView) -> Int64 {
        kept(view.counted).reduce(0) { sum, source in (0..<commandCount).reduce(sum) { $0 &+ self[$1, source].calls } }
    }

    /// - Parameter ticks: the duration of all `calls` together.
    @inline(__always)
    mutating func count(_ index: Int, from source: CallSource = .client, calls: Int = 1, ticks: UInt64, isTracked: Bool)
    {
        let index = place(of: index, source)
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

    mutating func countRefusal(_ index: Int, from source: CallSource) {
        unsafe counts[place(of: index, source)].refused += 1
    }
    /// Counts the failure of a call that was counted already.
    mutating func countFailure(_ index: Int, from source: CallSource) {
        unsafe counts[place(of: index, source)].failed += 1
    }

    mutating func countError(_ code: [UInt8], from source: CallSource) {
        if source != .forwarded { errorTotal += 1 }
        errors[source.rawValue].total += 1
        // The number of distinct codes is limited, because a script could produce any number of them. Redis has the
        // same limit.
        if errors[source.rawValue].codes[code] == nil, errors[source.rawValue].codes.count >= 128 { return }
        errors[source.rawValue].codes[code, default: 0] += 1
    }

    mutating func reset() {
        unsafe counts.update(repeating: Counts(), count: capacity)
        for index in 0..<capacity { resetHistogram(index) }
        errors = errors.map { _ in ([:], 0) }
        errorTotal = 0
    }

    mutating func resetHistogram(_ index: Int) {
        unsafe histograms[index]?.release()
        unsafe histograms[index] = nil
    }
}
