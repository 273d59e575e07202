// Decides when a primary takes a base.
//
// Each timeline gets one at once, so that a fault in its ancestors costs only a moment. Later bases bound the time of a
// restore, and let old objects be deleted.

struct BaseSchedule {
    private static let leastLogByteCount: Int64 = 64 << 20
    private static let longestMilliseconds: Int64 = 86_400_000

    private var last: (moment: LogPosition, byteCount: Int)?
    /// Only a later base counts.
    private var gapTime: Int64 = 0
    /// The steady time of the last repair, and the pause after it.
    private var repair: (time: Int64, pause: Int64)?
    private var retry = (time: Int64(0), failureCount: 0)

    /// - Parameter waitingCount: the bases in the spool, each of which may take as much disk as the data.
    func isDue(_ now: LogPosition, waitingCount: Int, retention: Int64) -> Bool {
        guard now.time >= retry.time, now.time > gapTime else { return false }
        guard let (last, byteCount) = last, last.timeline == now.timeline, last.time > gapTime else {
            return waitingCount < 2
        }
        let period = retention == 0 ? Self.longestMilliseconds : min(Self.longestMilliseconds, max(retention / 2, 1000))
        return waitingCount == 0
            && (now.offset - last.offset > max(Int64(byteCount), Self.leastLogByteCount)
                || now.time - last.time >= period)
    }

    mutating func noteBase(_ moment: LogPosition, byteCount: Int) { (last, retry) = ((moment, byteCount), (0, 0)) }

    mutating func requireBase(after time: Int64) { gapTime = time }

    /// Whether a base may replace objects that the auditor cannot find or read. If that does not help, the pauses grow.
    mutating func allowsRepair(at now: Int64) -> Bool {
        guard let (time, pause) = repair, now - time < 4 * pause else {
            repair = (now, 30_000)
            return true
        }
        if now - time >= pause { repair = (now, min(2 * pause, 3_600_000)) }
        return now - time >= pause
    }

    mutating func noteFailure(at time: Int64) {
        retry = (time + (1000 << min(retry.failureCount, 8)), retry.failureCount + 1)
    }
}
