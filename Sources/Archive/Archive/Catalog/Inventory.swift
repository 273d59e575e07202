// A summary of the names in the store, so that nodes and tools list only the newest ones.
//
// Pieces of the log that follow each other are joined. So an inventory has the times that can be restored, and
// `Archive.log` lists the objects that one of them needs.

package import ApusCluster
package import ApusProtocol

package struct Inventory: Sendable {
    package static let name = "inventory"

    /// Names before this logical time are not listed again, so no upload that a restore needs may be pending there.
    package private(set) var horizon: Int64 = 0
    /// When the whole store was last listed, and how many objects of the log it had.
    package var survey: (time: Int64, objectCount: Int) = (0, 0)
    private var timelines: [TimelineID: ArchivedTimeline] = [:]
    private var takeovers = Takeovers()
    /// The horizon of all objects but the log.
    private var restHorizon: Int64 = 0
    /// The objects after that horizon whose notes were read.
    private var readNotes: Set<ObjectName> = []

    package init() {}

    package init(_ bytes: Bytes) throws {
        var reader = WireReader(bytes)
        (horizon, restHorizon) = (try reader.time(), try reader.time())
        survey = (try reader.time(), try reader.number())
        for timeline in try reader.list(ArchivedTimeline.init(from:)) { timelines[timeline.id] = timeline }
    }

    package var encoded: [UInt8] {
        var (writer, settled) = (WireWriter(), self)
        settled.changeTimelines { $0.notes.removeAll { $0.time >= restHorizon } }
        writer.numbers(horizon, restHorizon, survey.time, Int64(survey.objectCount))
        writer.list(Array(settled.timelines.values)) { $1.write(to: &$0) }
        return writer.bytes
    }

    /// Whether the log shows that `listRest` would find something new.
    package var lacksNotes: Bool { timelines.values.contains { $0.lastTime >= restHorizon && $0.lacksNotes } }

    /// - Parameters:
    ///   - start: the catalog restores no earlier time, which makes it cheaper.
    ///   - slots: it restores only these; nil for all.
    package func catalog(from start: Int64 = 0, of slots: SlotSet? = nil) -> Catalog {
        Catalog(Array(timelines.values), takeovers, from: start, of: slots)
    }

    /// Lists the log after the horizon, moves that forward, and returns the number of names.
    @discardableResult
    package mutating func listLog(of archive: Archive, nextHorizon: Int64 = 0, without faults: [ArchiveError] = [])
        throws -> Int
    {
        let (start, excluded) = (horizon, Self.badObjects(faults))
        changeTimelines { $0.keepLog(in: 0..<start) }
        horizon = max(start, nextHorizon)
        var count = 0
        try archive.list("log", from: start) { name in
            count += 1
            if !excluded.contains(name) { add(name) }
            return true
        }
        return count
    }

    /// Lists the other objects, and reads the notes. It follows `listLog`, because a node uploads its notes first.
    ///
    /// - Parameter faults: these objects are left out. Notes that cannot be read are added.
    package mutating func listRest(of archive: Archive, faults: inout [ArchiveError]) throws {
        let (start, excluded) = (restHorizon, Self.badObjects(faults))
        changeTimelines { $0.keepSnapshots(in: 0..<start) }
        for folder in Archive.folders.dropFirst() {
            try archive.list(folder, from: start) { name in
                guard !excluded.contains(name), !readNotes.contains(name) else { return true }
                add(name)
                guard case .notes = name.kind else { return true }
                do {
                    timelines[name.timeline]?.notes += try archive.read(name).withBytes(Note.all(in:))
                    readNotes.insert(name)
                } catch let error as ArchiveError where error.badObject != nil { faults.append(error) }
                return true
            }
        }
        (takeovers, restHorizon) = (try archive.takeovers(), horizon)
        readNotes = readNotes.filter { $0.time >= restHorizon }
    }

    /// Forgets the objects before a time, which the retention is about to delete.
    package mutating func prune(before end: Int64) {
        changeTimelines { timeline in
            timeline.keepLog(in: end..<Int64.max)
            timeline.keepSnapshots(in: end..<Int64.max)
            // The object of a note may be younger than the note.
            if timeline.segments.isEmpty { timeline.notes = [] }
        }
    }

    private mutating func add(_ name: ObjectName) {
        // No joined segment spans the horizon, so the next list can replace all that follows it.
        timelines[name.timeline, default: ArchivedTimeline(name.timeline)].add(
            name,
            joiningFrom: name.time < horizon ? 0 : horizon
        )
    }

    private mutating func changeTimelines(_ change: (inout ArchivedTimeline) -> Void) {
        timelines = timelines.compactMapValues { timeline in
            var timeline = timeline
            change(&timeline)
            return timeline.isEmpty ? nil : timeline
        }
    }

    private static func badObjects(_ faults: [ArchiveError]) -> Set<ObjectName> {
        Set(faults.compactMap { $0.badObject.flatMap(ObjectName.init) })
    }
}
