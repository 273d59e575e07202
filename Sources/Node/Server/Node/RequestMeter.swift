// Sums the times of one worker's requests, and notices when they are slow again and again.

internal import ApusConfiguration
package import ApusEngine
internal import ApusProtocol

/// Thread: the worker's.
package struct RequestMeter {
    private static let windowMilliseconds: Int64 = 10_000

    private var times = InlineArray<9, RequestTimes>(repeating: RequestTimes())
    /// The batches that one run has answered. Counting them in `times` would take nine calls into another target.
    private var quick = InlineArray<9, QuickRequests>(repeating: QuickRequests())
    /// `total` at the start of the last window and of the present one.
    private var windowStarts: (last: [RequestTimes], present: [RequestTimes]) = ([], [])
    private var windowEnd = Int64.min
    private(set) var slowness = Slowness()

    let microsecondsPerTick: Double
    /// The same, with 32 bits after the point.
    private let fixedPointScale: UInt64
    /// Requests of this time or more may be slow.
    private var quickTicks: UInt64
    /// Requests enter the log from this time on.
    private var slowMicroseconds = Int.max
    private var (caches, singleShardDatabases) = (DatabaseMask(), DatabaseMask())
    /// How long the worker has not looked at its sockets before this turn; 0 if that was only a moment.
    private(set) var blindTicks: UInt64 = 0
    private let momentTicks: UInt64

    init(_ ticks: Ticks) {
        (microsecondsPerTick, momentTicks) = (1 / ticks.perMicrosecond, ticks.ticks(microseconds: 8000))
        fixedPointScale = UInt64(microsecondsPerTick * 0x1p32)
        quickTicks = ticks.ticks(microseconds: Int64(Slowness.leastMicroseconds))
    }

    mutating func adopt(_ configuration: borrowing Configuration) {
        let limit = configuration.slowlogLogSlowerThanMicroseconds
        slowMicroseconds = limit < 0 ? .max : limit
        quickTicks = UInt64(Double(min(slowMicroseconds, Slowness.leastMicroseconds)) / microsecondsPerTick)
    }

    mutating func adopt(_ shard: ShardAccess) {
        (caches, singleShardDatabases) = (shard.caches, shard.placement.databases)
    }

    /// In the order of `RequestKind.all`.
    package var total: [RequestTimes] { times.indices.map { quick[$0].added(to: times[$0], microsecondsPerTick) } }

    /// The same for the last 10 to 20 seconds.
    package var recent: [RequestTimes] {
        var recent = total
        for (index, former) in windowStarts.last.enumerated() { recent[index].add(former, times: -1) }
        return recent
    }

    /// Returns the position of a client's requests in `RequestKind.all`.
    @inline(__always)
    func kind(of session: Session) -> Int {
        let database = DatabaseMask(session.database).rawValue
        return (session.isRemote ? 6 : session.isRouted ? 3 : 0)
            &+ (caches.rawValue & database != 0 ? 2 : singleShardDatabases.rawValue & database != 0 ? 1 : 0)
    }

    @inline(__always)
    mutating func noteTurn(busyTicks: UInt64) { blindTicks = busyTicks < momentTicks ? 0 : busyTicks }

    /// Counts requests that one run has answered. Returns false, and counts nothing, if they were slow.
    @inline(__always)
    mutating func countQuick(_ count: Int, of kind: Int, queueTicks: UInt64, runTicks: UInt64) -> Bool {
        guard queueTicks &+ runTicks < quickTicks else { return false }
        let microseconds = Int(truncatingIfNeeded: ((queueTicks &+ runTicks) &* fixedPointScale) >> 32)
        quick[kind].add(UInt64(truncatingIfNeeded: count), microseconds, queueTicks: queueTicks, runTicks: runTicks)
        return true
    }

    /// Returns whether the requests were slow.
    mutating func count(_ count: Int, of kind: Int, _ parts: RequestParts, at now: Int64) -> Bool {
        let time = Int(min(parts.total, 1e15))
        times[kind].count(count, takingMicroseconds: time)
        times[kind].parts.add(parts, times: Double(count))
        if time >= max(slowMicroseconds, Slowness.leastMicroseconds) { slowness.note(parts.longest, at: now) }
        return time >= slowMicroseconds
    }

    mutating func tick(at now: Int64) {
        guard now >= windowEnd else { return }
        (windowStarts, windowEnd) = ((windowStarts.present, total), now + Self.windowMilliseconds)
    }

    package mutating func resetStatistics() {
        quick = InlineArray(repeating: QuickRequests())
        (times, windowStarts, slowness) = (InlineArray(repeating: RequestTimes()), ([], []), Slowness())
    }
}

/// Requests that have only waited in the queue, and have taken less than `Slowness.leastMicroseconds`.
private struct QuickRequests {
    /// By the position and the value of the first three bits of their microseconds, like the steps of `RequestTimes`.
    private var counts = InlineArray<64, UInt64>(repeating: 0)
    private var (queueTicks, runTicks) = (UInt64(0), UInt64(0))

    @inline(__always)
    mutating func add(_ count: UInt64, _ microseconds: Int, queueTicks: UInt64, runTicks: UInt64) {
        let shift = 61 &- (microseconds | 4).leadingZeroBitCount
        counts[shift &* 4 &+ microseconds &>> shift] &+= count
        self.queueTicks &+= queueTicks &* count
        self.runTicks &+= runTicks &* count
    }

    func added(to other: RequestTimes, _ microsecondsPerTick: Double) -> RequestTimes {
        var times = other
        for index in counts.indices where counts[index] > 0 {
            let microseconds = index < 4 ? index : (4 + index % 4) << (index / 4 - 1)
            times.count(Int(clamping: counts[index]), takingMicroseconds: microseconds)
        }
        times.parts[.queue] += Double(queueTicks) * microsecondsPerTick
        times.parts[.execution] += Double(runTicks) * microsecondsPerTick
        return times
    }
}

/// Tells a lasting cause of slow requests from a single stall. Times are steady milliseconds.
struct Slowness {
    static var leastMicroseconds: Int { 100_000 }
    /// A cause must have slowed requests in so many different seconds of the last half minute.
    private static let secondCount = 6

    private var seconds: [RequestPart: [Int64]] = [:]

    mutating func note(_ part: RequestPart, at now: Int64) {
        guard seconds[part]?.last != now / 1000 else { return }
        seconds[part] = seconds[part, default: []].suffix(Self.secondCount - 1) + [now / 1000]
    }

    /// A cause ends after ten seconds without a slow request.
    func causes(at now: Int64) -> Set<RequestPart> {
        Set(
            seconds.filter { _, all in
                all.count == Self.secondCount && now / 1000 - all[0] < 30 && now / 1000 - all[all.count - 1] < 10
            }.keys
        )
    }
}
