// Times and counts the commands of one worker.
//
// One reading of the processor's counter ends the time of a command and begins that of the next one. Consecutive calls
// of one quick command share a reading.

internal import ApusCluster

/// Thread: the worker's.
struct CommandMeter: ~Copyable {
    private(set) var statistics: CommandStatistics
    /// Nil while `cluster-slot-stats-enabled` is off.
    private(set) var slots: SlotStatistics?
    /// The processor's counter at its last reading. The next command is timed from this value.
    private(set) var lastReading: UInt64 = 0

    private let counter: Ticks
    /// The calls of one quick command since `lastReading`.
    private var untimed = UntimedCalls()
    private var tracksLatency = false
    /// Chooses the accesses that HOTKEYS counts.
    private var sampler: SeededGenerator

    init(commandCount: Int, counter: Ticks, settings: ExecutionSettings, seed: UInt64, separatesSources: Bool = false) {
        statistics = CommandStatistics(commandCount: commandCount, separatesSources: separatesSources)
        self.counter = counter
        sampler = SeededGenerator(seed: seed)
        adopt(settings)
    }

    mutating func adopt(_ settings: ExecutionSettings) { tracksLatency = settings.tracksLatency }

    /// Resets the counters of INFO.
    mutating func reset() {
        statistics.reset()
        slots?.reset()
    }

    // MARK: Timing

    @inline(__always)
    mutating func readCounter() { lastReading = counter.now() }

    var hasUntimedCalls: Bool { untimed.count > 0 }

    /// Whether there are untimed calls of the command with this number.
    @inline(__always)
    func hasUntimedCalls(of index: Int) -> Bool { untimed.index == index }

    /// Notes a call that `countUntimedCalls` counts later. There must be no untimed calls of another command.
    @inline(__always)
    mutating func addUntimedCall(of index: Int) { untimed.add(index) }

    /// Reads the counter, and counts the untimed calls. Returns the ticks of all of them together.
    @inline(__always)
    mutating func countUntimedCalls(from source: CallSource = .client) -> UInt64 {
        let start = lastReading
        readCounter()
        let ticks = lastReading.since(start)
        statistics.count(untimed.index, from: source, calls: untimed.count, ticks: ticks, isTracked: tracksLatency)
        untimed.removeAll()
        return ticks
    }

    // MARK: Counting

    @inline(__always)
    mutating func countCall(of index: Int, from source: CallSource = .client, ticks: UInt64) {
        statistics.count(index, from: source, ticks: ticks, isTracked: tracksLatency && source != .forwarded)
    }

    mutating func countRefusal(of index: Int, from source: CallSource = .client) {
        statistics.countRefusal(index, from: source)
    }
    /// Counts the failure of a call that was counted already.
    mutating func countFailure(of index: Int, from source: CallSource = .client) {
        statistics.countFailure(index, from: source)
    }
    mutating func countError(_ code: [UInt8], from source: CallSource = .client) {
        statistics.countError(code, from: source)
    }

    /// Starts counting by slot from zero, or stops and deletes the counts.
    mutating func setCountsBySlot(_ isOn: Bool) {
        if isOn != (slots != nil) { slots = isOn ? SlotStatistics() : nil }
    }

    /// Decides at random whether HOTKEYS counts an access.
    mutating func drawSample(percent: Int) -> Bool { Int.random(in: 0..<100, using: &sampler) < percent }
    mutating func drawSample(oneOf count: Int) -> Bool { Int.random(in: 0..<count, using: &sampler) == 0 }
}

/// The calls of one command since the processor's counter was last read. Reading it takes about as long as a GET needs
/// to look up its key.
private struct UntimedCalls {
    private(set) var index = -1
    private(set) var count = 0

    @inline(__always)
    mutating func add(_ index: Int) {
        self.index = index
        count &+= 1
    }

    mutating func removeAll() { (index, count) = (-1, 0) }
}
