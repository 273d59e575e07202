// Translates between the logical times of an archive and the wall times by which people name them.
//
// Wall clocks step both ways. So a wall time can name several moments, or none, and only a logical time is always unique.

extension Catalog {
    /// The median of the wall clocks of the primaries, so that one wrong clock does not count.
    package func wallTime(at time: Int64) -> Int64 {
        func distance(_ times: Range<Int64>) -> Int64 { max(0, times.lowerBound - time, time - times.upperBound + 1) }
        let least = coverages.map { distance($0.times) }.min()
        let nearest = coverages.filter { distance($0.times) == least }.compactMap { timelines[$0.timeline] }
        let owners = nearest.filter { $0.note(at: time)?.claim.isEmpty == false }
        let times = (owners.isEmpty ? nearest : owners).compactMap { $0.wallTime(at: time) }.sorted()
        return times.isEmpty ? time : times[(times.count - 1) / 2]
    }
}

package struct WallClock: Sendable {
    /// A part of a window in which the wall clocks have not stepped.
    package struct Span: Equatable, Sendable {
        package var times: Range<Int64>
        package var wallTimes: ClosedRange<Int64>
    }

    package enum Reading: Equatable, Sendable {
        case one(Int64)
        /// The clocks have shown the time at each of these moments.
        case repeated([Int64])
        /// The clocks have never shown the time. If they had made no steps, they would have shown it at these moments.
        case skipped([Int64])
    }

    /// A time that a shorter step has skipped is read as the moment before the step.
    package static let smallStepMilliseconds: Int64 = 1000

    /// In the order of their logical times.
    package private(set) var spans: [Span] = []
    private let catalog: Catalog

    package init(_ catalog: Catalog) {
        self.catalog = catalog
        let steps = Self.steps(in: catalog)
        for window in catalog.windows {
            let bounds = [window.lowerBound] + steps.filter(window.contains) + [window.upperBound]
            for (start, end) in zip(bounds, bounds.dropFirst()) where start < end {
                let first = catalog.wallTime(at: start)
                spans.append(Span(times: start..<end, wallTimes: first...max(first, catalog.wallTime(at: end - 1))))
            }
        }
    }

    /// Returns the last logical time at which the clocks were not past a wall time.
    package func read(_ wall: Int64) -> Reading {
        var shown = spans.filter { $0.wallTimes.contains(wall) }.map { time(at: wall, in: $0) }
        for (before, after) in zip(spans, spans.dropFirst()) where passesEvenly(from: before, to: after) {
            if before.wallTimes.upperBound < wall, wall < after.wallTimes.lowerBound {
                shown.append(before.times.upperBound - 1)
            }
        }
        // A restart with a clock that is ahead looks like a long pause, until the clock is corrected.
        let credible = shown.filter { time in
            isRunning(at: time, wall)
                || !spans.contains { $0.times.lowerBound > time && $0.wallTimes.lowerBound < endOfPause(at: time) }
        }
        if let first = credible.first { return credible.count == 1 ? .one(first) : .repeated(credible.sorted()) }
        for (before, after) in zip(spans, spans.dropFirst()) where before.times.upperBound == after.times.lowerBound {
            let byClockBefore: Int64 = before.times.upperBound - 1 + (wall - before.wallTimes.upperBound)
            let byClockAfter: Int64 = after.times.lowerBound + (wall - after.wallTimes.lowerBound)
            if after.times.contains(byClockBefore) { shown.append(byClockBefore) }
            if before.times.contains(byClockAfter) { shown.append(byClockAfter) }
        }
        var guesses: [Int64] = []
        for time in shown.sorted() where time - (guesses.last ?? 0) > Catalog.toleranceMilliseconds {
            guesses.append(time)
        }
        return .skipped(guesses)
    }

    /// Returns logical times that include all moments with these wall times, also those in gaps.
    package func times(during wall: ClosedRange<Int64>) -> ClosedRange<Int64> {
        let first = spans.firstIndex { $0.wallTimes.upperBound >= wall.lowerBound } ?? spans.count
        let last = spans.lastIndex { $0.wallTimes.lowerBound <= wall.upperBound } ?? -1
        var start = spans.prefix(first).last?.times.upperBound ?? 0
        var end = spans.dropFirst(last + 1).first?.times.lowerBound ?? .max
        if first < spans.count, spans[first].wallTimes.contains(wall.lowerBound - 1) {
            start = time(at: wall.lowerBound - 1, in: spans[first])
        }
        if last >= 0, spans[last].wallTimes.contains(wall.upperBound) {
            end = time(at: wall.upperBound, in: spans[last])
        }
        return start...max(start, end)
    }

    /// Whether no clock was wrong between two spans: the step is small, or the primaries were stopped for so long.
    package func passesEvenly(from before: Span, to after: Span) -> Bool {
        let step = after.wallTimes.lowerBound - before.wallTimes.upperBound
        let isRestart = catalog.coverages.contains { $0.times.upperBound == before.times.upperBound }
        return before.times.upperBound == after.times.lowerBound
            && (abs(step) <= Self.smallStepMilliseconds || step > 0 && isRestart)
    }

    /// Returns the logical times at which the median of the wall clocks steps, in ascending order.
    private static func steps(in catalog: Catalog) -> [Int64] {
        func differ(_ one: Int64, _ other: Int64) -> Bool { abs(one - other) > Catalog.toleranceMilliseconds }
        var suspects = Set(catalog.coverages.flatMap { [$0.times.lowerBound, $0.times.upperBound] })
        for timeline in catalog.timelines.values {
            for (before, after) in zip(timeline.segments, timeline.segments.dropFirst())
            where differ(before.skew, after.skew) {
                suspects.insert(before.time + 1)
            }
            for (before, after) in zip(timeline.notes, timeline.notes.dropFirst())
            where before.claim.isEmpty != after.claim.isEmpty {
                suspects.insert(after.time)
            }
        }
        return suspects.filter { differ(catalog.wallTime(at: $0), catalog.wallTime(at: $0 - 1)) }.sorted()
    }

    private func time(at wall: Int64, in span: Span) -> Int64 {
        span.times.lowerBound + Int64(max(1, span.times.countOfFirst { catalog.wallTime(at: $0) <= wall })) - 1
    }

    /// Whether a primary has run at a moment, and has seen this wall time.
    private func isRunning(at time: Int64, _ wall: Int64) -> Bool {
        wall - catalog.wallTime(at: time) <= Self.smallStepMilliseconds
            && catalog.coverages.contains { $0.times.contains(time) && time < $0.run.time }
    }

    /// Returns a wall time shortly before the primaries ran again.
    private func endOfPause(at time: Int64) -> Int64 {
        let next = catalog.coverages.map(\.times.lowerBound).filter { $0 > time }.min() ?? time
        return catalog.wallTime(at: next) - Self.smallStepMilliseconds
    }
}
