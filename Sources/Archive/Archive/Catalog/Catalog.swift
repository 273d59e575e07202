// Knows which times an archive can restore, and from which objects.

internal import ApusCluster
internal import ApusProtocol

/// The way to a state of one shard: a base, and the log after it, through the ancestors of its timeline.
package struct ReplayRoute: Sendable {
    package struct Leg: Sendable {
        package let timeline: ArchivedTimeline
        package var run: ArchivedTimeline.Run
        package let offsets: ClosedRange<Int64>
    }

    package let base: ArchivedTimeline.Base
    package var legs: [Leg]
}

package struct Catalog: Sendable {
    /// A time in a shorter gap is restored as the moment before it. The hand-over of a slot can leave such a gap.
    package static let toleranceMilliseconds: Int64 = 100

    /// Without epochs, a primary that goes on for longer than this beside a promoted replica was not replaced by it.
    package static let handOverMilliseconds: Int64 = 2000

    /// The times at which a run gives the state of its shard.
    struct Coverage {
        let timeline: TimelineID
        let run: ArchivedTimeline.Run
        let times: Range<Int64>
    }

    package let timelines: [TimelineID: ArchivedTimeline]
    /// A cut needs only these slots.
    let slots: SlotSet
    package let ownership: Ownership
    private(set) var coverages: [Coverage] = []
    /// The logical times that have a `Cut`, in ascending order.
    private(set) var cutTimes: [Range<Int64>] = []

    /// - Parameter start: earlier times are left out.
    init(
        _ all: [ArchivedTimeline],
        _ takeovers: Takeovers = Takeovers(),
        from start: Int64 = 0,
        of slots: SlotSet? = nil
    ) {
        self.slots = slots ?? SlotSet(0..<slotCount)
        timelines = Dictionary(
            uniqueKeysWithValues: all.map { timeline in
                var timeline = timeline
                timeline.complete(takeovers)
                return (timeline.id, timeline)
            }
        )
        ownership = Ownership(timelines.mapValues(\.notes), takeovers)
        coverages = timelines.values.sorted { $0.id < $1.id }.flatMap(coverages)
        let changes = timelines.values.flatMap { timeline in
            timeline.notes.indices.flatMap {
                [
                    timeline.notes[$0].time, timeline.notes[$0].time + Self.toleranceMilliseconds,
                    timeline.end(ofNote: $0),
                ]
            } + [timeline.lastTime, timeline.validTimes.lowerBound]
        }
        let ends = coverages.flatMap { [$0.times.lowerBound, $0.times.upperBound] }
        let bounds = Set((changes + ends).map { max(start, $0) }).sorted()
        cutTimes = zip(bounds, bounds.dropFirst()).filter { holders(at: $0.0) != nil }.map { $0..<$1 }.joined(across: 0)
    }

    /// The logical times that can be restored, in ascending order.
    package var windows: [Range<Int64>] { cutTimes.joined(across: Self.toleranceMilliseconds) }

    /// The times between the windows.
    package var gaps: [Range<Int64>] { zip(windows, windows.dropFirst()).map { $0.upperBound..<$1.lowerBound } }

    /// The times at which a primary has gone on without its data, as after a restart without persistence.
    package var emptyRestarts: [Int64] {
        Set(ownership.breaks.filter { $0.cause == .began(.empty) }.map(\.note.origin.time))
            .filter { time in cutTimes.first?.lowerBound ?? .max < time }.sorted()
    }

    package var hasBase: Bool { timelines.values.contains { !$0.bases.isEmpty } }

    /// The last logical time of which any shard has uploaded its log.
    package var lastTime: Int64 { timelines.values.map(\.lastTime).max() ?? 0 }

    /// Whether a shard has uploaded log after the last window that cannot be used, because something before it is missing.
    package var endsWithHole: Bool {
        timelines.values.contains { $0.lastTime > cutTimes.last?.upperBound ?? 0 && hasHole(in: $0.id) }
    }

    /// Whether the end of a timeline with slots cannot be restored.
    package func hasHole(in id: TimelineID) -> Bool {
        guard let timeline = timelines[id], let run = timeline.runs.last, timeline.notes.last?.claim.isEmpty != true
        else { return false }
        return timeline.note(at: min(run.time, timeline.validTimes.upperBound - 1)) == nil
            || route(on: timeline, run, upTo: run.offsets.upperBound, at: .max) == nil
    }

    /// Returns the time before which no object is needed to restore `horizon` and all later times, nor the newest one.
    package func oldestNeededTime(for horizon: Int64) -> Int64? {
        guard let newest = cutTimes.last?.upperBound else { return nil }
        let horizon = min(horizon, newest - 1)
        return coverages.filter { $0.times.upperBound > horizon }.compactMap {
            route(to: $0, at: max(horizon, $0.times.lowerBound))?.base.time
        }.min().map { min($0, horizon) }
    }

    // MARK: Routes

    func route(to coverage: Coverage, at time: Int64) -> ReplayRoute? {
        timelines[coverage.timeline].flatMap {
            route(on: $0, coverage.run, upTo: coverage.run.offsets.upperBound, at: time)
        }
    }

    private func route(on timeline: ArchivedTimeline, _ run: ArchivedTimeline.Run, upTo end: Int64, at time: Int64)
        -> ReplayRoute?
    {
        var (timeline, run, end, time, legs) = (timeline, run, end, time, [ReplayRoute.Leg]())
        while legs.count < timelines.count {
            if let base = timeline.bases.last(where: {
                $0.time <= time && (run.offsets.lowerBound...end).contains($0.offset)
            }) {
                return ReplayRoute(
                    base: base,
                    legs: [ReplayRoute.Leg(timeline: timeline, run: run, offsets: base.offset...end)] + legs.reversed()
                )
            }
            guard let origin = timeline.origin, (run.offsets.lowerBound...end).contains(origin.offset),
                let parent = timelines[origin.parent],
                let earlier = parent.runs.first(where: { $0.offsets.contains(origin.offset) })
            else { return nil }
            legs.append(ReplayRoute.Leg(timeline: timeline, run: run, offsets: origin.offset...end))
            (timeline, run, end, time) = (parent, earlier, origin.offset, .max)
        }
        return nil
    }

    /// Returns when another timeline has taken the shard over, and how long it knows the log of this one to be.
    func successor(of timeline: ArchivedTimeline) -> (time: Int64, predecessorEnd: Int64)? {
        // A primary can win its slots back, and go on with its timeline. A replaced one that restarts may begin a
        // timeline, too, but has an older epoch.
        firstClaims(after: timeline).filter { first in
            let (epoch, time) = (first.note.claim.epoch, first.note.time)
            guard !timeline.notes.contains(where: { $0.time > time && $0.claim.epoch > epoch }) else { return false }
            return epoch > 0 || timeline.lastTime - time <= Self.handOverMilliseconds
        }
        .max { ($0.note.claim.epoch, $1.note.time) < ($1.note.claim.epoch, $0.note.time) }
        .map { ($0.note.time, $0.predecessorEnd) }
    }

    /// The first claims of the timelines that follow one. A node that restarts claims nothing until it serves again.
    private func firstClaims(after timeline: ArchivedTimeline) -> [(note: Note, predecessorEnd: Int64)] {
        timelines.values.flatMap { next -> [(note: Note, predecessorEnd: Int64)] in
            guard let origin = next.origin, origin.predecessor == timeline.id, origin.time > timeline.origin?.time ?? 0
            else { return [] }
            guard let index = next.notes.firstIndex(where: { !$0.claim.isEmpty }) else {
                return firstClaims(after: next).map { ($0.note, origin.predecessorEnd) }
            }
            // If earlier notes are lost, the shard may have changed before this one.
            let note = next.notes[index]
            let time = max(next.validTimes.lowerBound, note.serial == index + 1 ? note.time : origin.time)
            return [(Note(serial: note.serial, time: time, origin: origin, claim: note.claim), origin.predecessorEnd)]
        }
    }

    private func coverages(of timeline: ArchivedTimeline) -> [Coverage] {
        guard let origin = timeline.origin else { return [] }
        let successor = successor(of: timeline)
        return timeline.runs.compactMap { run in
            let starts = [origin.time] + timeline.bases.map(\.time)
            guard
                let start = starts.first(where: {
                    route(on: timeline, run, upTo: run.offsets.upperBound, at: $0) != nil
                })
            else { return nil }
            var end = min(run.time, successor?.time ?? .max)
            // While a shard has no primary, it keeps its last state.
            if let successor, run.offsets == timeline.runs.last?.offsets,
                run.offsets.upperBound >= successor.predecessorEnd
            {
                end = successor.time
            }
            let times = (start..<max(start, end)).clamped(to: timeline.validTimes)
            return times.isEmpty ? nil : Coverage(timeline: timeline.id, run: run, times: times)
        }
    }
}

extension [Range<Int64>] {
    /// Joins ascending ranges that are at most `gap` apart.
    fileprivate func joined(across gap: Int64) -> Self {
        reduce(into: []) { joined, next in
            let isNear = joined.last.map { next.lowerBound - $0.upperBound <= gap } == true
            joined.append(isNear ? joined.removeLast().lowerBound..<next.upperBound : next)
        }
    }
}
