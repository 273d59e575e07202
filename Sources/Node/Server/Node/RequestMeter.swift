// Sums the times of one worker's requests, and notices when they are slow again and again.

internal import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
package struct RequestMeter {
    private static let windowMilliseconds: Int64 = 10_000

    private var times = InlineArray<9, RequestTimes>(repeating: RequestTimes())
    /// `total` at the start of the last window and of the present one.
    private var windowStarts: (last: [RequestTimes], present: [RequestTimes]) = ([], [])
    private var windowEnd = Int64.min
    private(set) var slowness = Slowness()

    let microsecondsPerTick: Double
    /// Requests enter the log from this time on.
    private var slowMicroseconds = Int.max
    private var (caches, singleShardDatabases) = (DatabaseMask(), DatabaseMask())
    /// How long the worker has not looked at its sockets before this turn; 0 if that was only a moment.
    private(set) var blindTicks: UInt64 = 0
    private let momentTicks: UInt64

    init(_ ticks: Ticks) {
        (microsecondsPerTick, momentTicks) = (1 / ticks.perMicrosecond, ticks.ticks(microseconds: 8000))
    }

    mutating func adopt(_ configuration: borrowing Configuration) {
        let limit = configuration.slowlogLogSlowerThanMicroseconds
        slowMicroseconds = limit < 0 ? .max : limit
    }

    mutating func adopt(_ shard: ShardAccess) {
        (caches, singleShardDatabases) = (shard.caches, shard.placement.databases)
    }

    /// In the order of `RequestKind.all`.
    package var total: [RequestTimes] { times.indices.map { times[$0] } }

    /// The same for the last 10 to 20 seconds.
    package var recent: [RequestTimes] {
        var recent = total
        for (index, former) in windowStarts.last.enumerated() { recent[index].add(former, times: -1) }
        return recent
    }

    @inline(__always)
    func kind(of session: Session) -> RequestKind {
        let database = DatabaseMask(session.database)
        return RequestKind(
            session.isRemote ? .forwarded : session.isRouted ? .gateway : .ordinary,
            caches.contains(database) ? .cache : singleShardDatabases.contains(database) ? .singleShard : .spread
        )
    }

    @inline(__always)
    mutating func noteTurn(busyTicks: UInt64) { blindTicks = busyTicks < momentTicks ? 0 : busyTicks }

    /// Counts requests that one run has answered. Returns false, and counts nothing, if they were slow.
    @inline(__always)
    mutating func countQuick(_ count: Int, of kind: RequestKind, queueTicks: UInt64, runTicks: UInt64) -> Bool {
        let queue = Double(Int64(truncatingIfNeeded: queueTicks)) * microsecondsPerTick
        let run = Double(Int64(truncatingIfNeeded: runTicks)) * microsecondsPerTick
        guard queue + run < Double(min(slowMicroseconds, Slowness.leastMicroseconds)) else { return false }
        times[kind.index].count(count, takingMicroseconds: Int(queue + run))
        times[kind.index].parts[.queue] += queue * Double(count)
        times[kind.index].parts[.execution] += run * Double(count)
        return true
    }

    /// Returns whether the requests were slow.
    mutating func count(_ count: Int, of kind: RequestKind, _ parts: RequestParts, at now: Int64) -> Bool {
        let time = Int(min(parts.total, 1e15))
        times[kind.index].count(count, takingMicroseconds: time)
        times[kind.index].parts.add(parts, times: Double(count))
        if time >= max(slowMicroseconds, Slowness.leastMicroseconds) { slowness.note(parts.longest, at: now) }
        return time >= slowMicroseconds
    }

    mutating func tick(at now: Int64) {
        guard now >= windowEnd else { return }
        (windowStarts, windowEnd) = ((windowStarts.present, total), now + Self.windowMilliseconds)
    }

    package mutating func resetStatistics() {
        (times, windowStarts, slowness) = (InlineArray(repeating: RequestTimes()), ([], []), Slowness())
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
