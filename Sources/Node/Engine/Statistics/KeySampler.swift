// Counts all accesses to keys for a moment, for HOTKEYS SAMPLE. It needs no directive, and costs nothing between samples.

internal import Synchronization

/// Thread: any.
public final class KeySampler: Sendable {
    /// A sample ends at the first of these limits.
    private static let limits = (milliseconds: Int64(1000), accessCount: 10_000)
    /// A result is returned for so long after its end.
    private static let freshMilliseconds: Int64 = 15_000
    private static let keyCount = 32
    /// A longer key counts by its beginning.
    static let nameByteLimit = 256

    private struct State {
        /// In steady milliseconds; nil between samples.
        var start: Int64?
        var counts: [KeyName: Int] = [:]
        var accessCount = 0
        var last: (report: HotKeys.Report, end: Int64)?

        mutating func end(at now: Int64) {
            guard let start = start.take() else { return }
            let length = max(1, min(now - start, limits.milliseconds))
            let hottest = exchange(&counts, with: [:]).sorted { $0.value > $1.value }.prefix(keyCount)
            let keys = hottest.map { ($0.key.bytes, $0.key.database, $0.value * 1000 / Int(length)) }
            last = (
                HotKeys.Report(keys: keys, sampleCount: exchange(&accessCount, with: 0), milliseconds: Int(length)),
                start + length
            )
        }
    }

    private let state = Mutex(State())

    /// Begins a sample, unless one has just begun, and returns the one before it.
    public func renew(_ conditions: ConditionBoard, at now: Int64) -> HotKeys.Report {
        defer { publish(to: conditions) }
        return state.withLock { state in
            if now - (state.start ?? now) >= Self.limits.milliseconds / 10 { state.end(at: now) }
            state.start = state.start ?? now
            return state.last.flatMap { now - $0.end < Self.freshMilliseconds ? $0.report : nil } ?? HotKeys.Report()
        }
    }

    func count(_ key: KeyName, _ conditions: ConditionBoard, at now: Int64) {
        let hasEnded = state.withLock { state in
            guard let start = state.start else { return false }
            guard now - start < Self.limits.milliseconds, state.accessCount < Self.limits.accessCount else {
                state.end(at: now)
                return true
            }
            state.counts[key, default: 0] += 1
            state.accessCount += 1
            return false
        }
        if hasEnded { publish(to: conditions) }
    }

    /// The state is read under the lock of the conditions, so the last of several publications is right.
    private func publish(to conditions: ConditionBoard) {
        conditions.change { $0.isSamplingKeys = state.withLock { $0.start != nil } }
    }
}
