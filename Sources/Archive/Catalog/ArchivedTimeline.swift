// The objects of one timeline, and what their names and notes say.

internal import ApusProtocol

package struct ArchivedTimeline: Sendable {
    package struct Segment: Sendable {
        package var range: Range<Int64>
        package var time: Int64
        let serial: Int64
        var wallTime: Int64

        var skew: Int64 { wallTime - time }
    }

    package struct Base: Hashable, Sendable {
        package let timeline: TimelineID
        package let offset: Int64
        package let time: Int64
        let partCount: Int64

        package var parts: [ObjectName] {
            (0..<partCount).map {
                ObjectName(.base(offset: offset, index: $0, count: partCount), of: timeline, at: time)
            }
        }
    }

    /// Segments without a hole between them. They may overlap, because a successor uploads what it has of them.
    package struct Run: Sendable {
        package var offsets: ClosedRange<Int64>
        /// It has all changes before this time.
        package var time: Int64
        package var segments: [Segment]
    }

    package let id: TimelineID
    package internal(set) var notes: [Note] = []
    package private(set) var definitions: [ObjectName] = []
    /// In the order of their times.
    private(set) var segments: [Segment] = []
    package private(set) var runs: [Run] = []
    /// Those that have all their parts, the oldest first.
    private(set) var bases: [Base] = []
    private var partCounts: [Base: Int64] = [:]

    init(_ id: TimelineID) { self.id = id }

    package var origin: TimelineOrigin? { notes.first?.origin }
    /// The primary has run at least until then.
    var lastTime: Int64 { segments.last?.time ?? 0 }

    package func name(of segment: Segment) -> ObjectName {
        ObjectName(.log(segment.range, serial: segment.serial, wallTime: segment.wallTime), of: id, at: segment.time)
    }

    mutating func add(_ name: ObjectName, joins: Bool = false) {
        switch name.kind {
        case .log(let range, let serial, let wallTime):
            var segment = Segment(range: range, time: name.time, serial: serial, wallTime: wallTime)
            if joins, let last = segments.last, last.range.upperBound == range.lowerBound, last.serial == serial,
                abs(last.skew - segment.skew) < 1000
            {
                segment.range = segments.removeLast().range.lowerBound..<range.upperBound
            }
            segments.append(segment)
        case .base(let offset, _, let count):
            partCounts[Base(timeline: id, offset: offset, time: name.time, partCount: count), default: 0] += 1
        case .definitions: definitions.append(name)
        case .notes: break
        }
    }

    /// Called after the last `add`.
    mutating func complete() {
        notes = Dictionary(notes.map { ($0.serial, $0) }) { $1 }.values.sorted { $0.serial < $1.serial }
        bases = partCounts.filter { $0.partCount == $1 }.keys.sorted { ($0.time, $0.offset) < ($1.time, $1.offset) }
        segments.sort { $0.time < $1.time }
        definitions.sort { $0.time < $1.time }
        for segment in segments.sorted(by: { $0.range.lowerBound < $1.range.lowerBound }) {
            let (start, end) = (segment.range.lowerBound, segment.range.upperBound)
            var run =
                runs.last?.offsets.contains(start) == true
                ? runs.removeLast() : Run(offsets: start...end, time: 0, segments: [])
            (run.offsets, run.time) = (
                run.offsets.lowerBound...max(run.offsets.upperBound, end), max(run.time, segment.time)
            )
            run.segments.append(segment)
            runs.append(run)
        }
    }

    /// Returns the note that applies at a time; nil if that may be one that is missing.
    func note(at time: Int64) -> Note? {
        let index = notes.countOfFirst { $0.time <= time } - 1
        return index >= 0 && time < end(ofNote: index) ? notes[index] : nil
    }

    func end(ofNote index: Int) -> Int64 {
        let serial = notes[index].serial
        if index + 1 < notes.count, notes[index + 1].serial == serial + 1 { return notes[index + 1].time }
        let count = segments.countOfFirst { $0.serial <= serial }
        return count == segments.count && index + 1 == notes.count ? .max : count > 0 ? segments[count - 1].time : 0
    }

    /// Returns what the wall clock of the primary has shown at a logical time.
    func wallTime(at time: Int64) -> Int64? {
        guard !segments.isEmpty else { return nil }
        let index = min(segments.countOfFirst { $0.time < time }, segments.count - 1)
        let estimate = time + segments[index].skew
        // The logical clock may have jumped at the start of the segment. No time has passed during the jump.
        return index > 0 && segments[index - 1].wallTime <= segments[index].wallTime
            ? max(estimate, segments[index - 1].wallTime) : estimate
    }
}

extension RandomAccessCollection {
    /// The number of elements at the start that pass a test which no later one passes.
    func countOfFirst(_ passes: (Element) -> Bool) -> Int {
        (0..<count).partitioningIndex { !passes(self[index(startIndex, offsetBy: $0)]) }
    }
}

extension ArchivedTimeline {
    /// Its whole log.
    package var legs: [ReplayRoute.Leg] { runs.map { ReplayRoute.Leg(timeline: self, run: $0, offsets: $0.offsets) } }
}
