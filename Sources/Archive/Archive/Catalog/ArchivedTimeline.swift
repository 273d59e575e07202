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

    /// Two readings of the same two clocks differ by at most this much, which is less than half a step of the logical clock.
    private static let jitterMilliseconds: Int64 = 2

    package let id: TimelineID
    package internal(set) var notes: [Note] = []
    package private(set) var definitions: [ObjectName] = []
    /// In the order of their times.
    private(set) var segments: [Segment] = []
    package private(set) var runs: [Run] = []
    /// Those that have all their parts, the oldest first.
    package private(set) var bases: [Base] = []
    private var partCounts: [Base: Int64] = [:]
    /// `Takeovers` confine it to these times.
    private(set) var validTimes = 0..<Int64.max

    init(_ id: TimelineID) { self.id = id }

    package var origin: TimelineOrigin? { notes.first?.origin }
    /// The primary has run at least until then.
    package var lastTime: Int64 { min(segments.last?.time ?? 0, validTimes.upperBound) }
    /// Whether its log mentions a newer note than it has.
    var lacksNotes: Bool { segments.last?.serial ?? 0 > notes.lazy.map(\.serial).max() ?? 0 }
    var isEmpty: Bool { segments.isEmpty && notes.isEmpty && partCounts.isEmpty && definitions.isEmpty }

    package func name(of segment: Segment) -> ObjectName {
        ObjectName(.log(segment.range, serial: segment.serial, wallTime: segment.wallTime), of: id, at: segment.time)
    }

    /// - Parameter joinStart: a segment of this time or a later one may be extended, instead of adding another.
    mutating func add(_ name: ObjectName, joiningFrom joinStart: Int64 = .max) {
        switch name.kind {
        case .log(let range, let serial, let wallTime):
            var segment = Segment(range: range, time: name.time, serial: serial, wallTime: wallTime)
            // The first segment after a step of a clock stays apart, because it shows which clock has stepped.
            if let last = segments.last, last.time >= joinStart, last.range.upperBound == range.lowerBound,
                last.serial == serial, abs(last.skew - segment.skew) <= Self.jitterMilliseconds,
                segments.suffix(2).allSatisfy({ abs($0.skew - last.skew) <= Catalog.toleranceMilliseconds })
            {
                segment.range = segments.removeLast().range.lowerBound..<range.upperBound
                segment.wallTime = max(0, segment.time + last.skew)
            }
            segments.append(segment)
        case .base(let offset, _, let count):
            partCounts[Base(timeline: id, offset: offset, time: name.time, partCount: count), default: 0] += 1
        case .definitions: definitions.append(name)
        case .notes, .takeover: break
        }
    }

    mutating func keepLog(in times: Range<Int64>) { segments.removeAll { !times.contains($0.time) } }

    /// Keeps the bases and the definitions of these times.
    mutating func keepSnapshots(in times: Range<Int64>) {
        partCounts = partCounts.filter { times.contains($0.key.time) }
        definitions.removeAll { !times.contains($0.time) }
    }

    /// Called after the last `add`.
    mutating func complete(_ takeovers: Takeovers = Takeovers()) {
        notes = Dictionary(notes.map { ($0.serial, $0) }) { $1 }.values.sorted { $0.serial < $1.serial }
        bases = partCounts.filter { $0.partCount == $1 }.keys.sorted { ($0.time, $0.offset) < ($1.time, $1.offset) }
        if let origin { validTimes = (takeovers.start(of: id) ?? 0)..<(takeovers.end(of: id, origin) ?? .max) }
        segments.sort { $0.time < $1.time }
        definitions.sort { $0.time < $1.time }
        // Definitions before the origin say that the node has restarted without files. They are a base without parts.
        if let origin, notes[0].provenance?.beginning == .empty, let name = definitions.first, name.time < origin.time {
            bases.insert(Base(timeline: id, offset: origin.offset, time: name.time, partCount: 0), at: 0)
        }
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
    package func note(at time: Int64) -> Note? {
        let index = notes.countOfFirst { $0.time <= time } - 1
        return index >= 0 && validTimes.contains(time) && time < end(ofNote: index) ? notes[index] : nil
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
    package func countOfFirst(_ passes: (Element) -> Bool) -> Int {
        (0..<count).partitioningIndex { !passes(self[index(startIndex, offsetBy: $0)]) }
    }
}

extension ArchivedTimeline {
    /// Its whole log.
    package var legs: [ReplayRoute.Leg] { runs.map { ReplayRoute.Leg(timeline: self, run: $0, offsets: $0.offsets) } }
}

extension ArchivedTimeline {
    /// Reads its part of an `Inventory`.
    init(from reader: inout WireReader) throws {
        let id = try reader.varint()
        self.init(id)
        notes = Note.all(in: try reader.string())
        definitions = try reader.list { ObjectName(.definitions, of: id, at: try $0.time()) }
        segments = try reader.list { reader in
            let start = try reader.offset()
            return try Segment(
                range: start..<start + reader.offset(),
                time: reader.time(),
                serial: reader.offset(),
                wallTime: reader.time()
            )
        }
        for _ in 0..<(try reader.count()) {
            let base = try Base(
                timeline: id,
                offset: reader.offset(),
                time: reader.time(),
                partCount: Int64(reader.number(below: 1 << 24))
            )
            partCounts[base] = try reader.offset()
        }
    }

    func write(to writer: inout WireWriter) {
        writer.varint(id)
        writer.string(Note.encoded(notes))
        writer.list(definitions) { $0.numbers($1.time) }
        writer.list(segments) {
            $0.numbers($1.range.lowerBound, Int64($1.range.count), $1.time, $1.serial, $1.wallTime)
        }
        writer.list(Array(partCounts)) { $0.numbers($1.key.offset, $1.key.time, $1.key.partCount, $1.value) }
    }
}
