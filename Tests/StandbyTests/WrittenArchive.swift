// An archive in memory, whose logs a test writes entry by entry.

import ApusCluster
import ApusLogFormat
import ApusNodeCommands
import ApusProtocol
import ApusStorage
import Synchronization

@testable import ApusArchive
@testable import ApusFeed
@testable import ApusTransactions

private final class Store: ObjectStore {
    private let objects = Mutex<[String: [UInt8]]>([:])

    func put(_ name: String, _ object: Blob, replaces: Bool) -> Bool {
        objects.withLock { $0[name] = object.array }
        return true
    }

    func get(_ name: String) throws -> Blob? { try objects.withLock { $0[name] }.map(Blob.init) }
    func remove(_ name: String) { objects.withLock { $0[name] = nil } }

    func list(_ folder: String, after: String, _ visit: (String) throws -> Bool) throws {
        for name in objects.withLock({ $0.keys.filter { $0 > after && $0.hasPrefix(folder + "/") } }).sorted() {
            guard try visit(name) else { return }
        }
    }
}

final class WrittenLog {
    let id: TimelineID
    var time: Int64 = 1000
    var claim: Claim { didSet { needsNote = true } }
    /// Nil if its server has the number of the timeline.
    var node: UInt64? { didSet { needsNote = true } }
    /// For the next note.
    var donors: [UInt64] = []
    /// Nil without a write quorum.
    var confirmedOffset: Int64?
    var settings = ReplaySettings()
    private(set) var offset: Int64
    private let archive: Archive
    private var origin: TimelineOrigin
    private var (bytes, notes) = ([UInt8](), [Note]())
    private var (serial, markedTime, needsNote) = (Int64(0), Int64(0), true)

    init(_ id: TimelineID, owning slots: Range<Int>, in archive: Archive) {
        (self.id, self.archive, offset) = (id, archive, 0)
        (claim, origin) = (Claim(owning: SlotSet(slots), epoch: id), TimelineOrigin(offset: 0, time: 1000))
    }

    /// Returns the log of a replica that has all bytes so far, and is promoted at a time.
    func successor(at start: Int64) -> WrittenLog {
        let next = WrittenLog(id + 100, owning: 0..<0, in: archive)
        (next.claim.owned, next.offset, next.time, next.confirmedOffset) = (claim.owned, offset, start, confirmedOffset)
        (next.origin.offset, next.origin.time, next.origin.parent, next.origin.predecessor) = (offset, start, id, id)
        return next
    }

    /// Returns the log with which the same server goes on at once, without a parent.
    func restarted() -> WrittenLog {
        let next = WrittenLog(id + 100, owning: 0..<0, in: archive)
        (next.claim, next.offset, next.time, next.node) = (claim, offset, origin.time, node ?? id)
        (next.origin.offset, next.origin.time) = (offset, origin.time)
        return next
    }

    func write(_ commands: String..., record: ApusTransactions.Record? = nil) {
        mark()
        let all =
            (record.map { [[Array("PING".utf8), $0.encoded]] } ?? [])
            + commands.map { $0.utf8.split(separator: 32).map(Array.init) }
        for words in all.count > 1 ? [[Array("MULTI".utf8)]] + all + [[Array("EXEC".utf8)]] : all {
            append(ChangeGroup.command(words))
        }
    }

    func upload(through end: Int64? = nil) throws {
        time = end ?? time
        mark()
        time += 10
        try uploadPart()
    }

    func uploadNotes() throws {
        guard !notes.isEmpty else { return }
        let name = ObjectName(.notes(serial: serial), of: id, at: time)
        try archive.write(Blob(Note.encoded(exchange(&notes, with: []))), as: "\(name)")
    }

    /// Uploads the log without its last bytes. Further changes of the present time may follow.
    func uploadPart(keeping keptCount: Int = 0) throws {
        try uploadNotes()
        let range = offset - Int64(bytes.count)..<offset - Int64(keptCount)
        let name = ObjectName(.log(range, serial: serial, wallTime: time), of: id, at: time)
        try archive.write(Blob(Array(bytes.prefix(range.count))), as: "\(name)")
        bytes.removeFirst(range.count)
    }

    private func mark() {
        guard exchange(&markedTime, with: time) != time || needsNote else { return }
        var mark = Mark(of: id, offset: offset, time: time)
        if exchange(&needsNote, with: false) {
            serial += 1
            notes.append(Note(serial: serial, time: time, origin: origin, claim: claim))
            notes[notes.count - 1].node = node ?? id
            notes[notes.count - 1].donors = exchange(&donors, with: [])
            mark.note = notes.last
        }
        (mark.serial, mark.wallTime) = (serial, time)
        append(mark.encoded + MarkContext(database: 0, confirmedOffset: confirmedOffset, placement: .initial).encoded)
        if let record = settings.record { append(ChangeGroup.command([Array("PING".utf8), record])) }
    }

    private func append(_ more: [UInt8]) {
        bytes += more
        offset += Int64(more.count)
    }
}

/// The first shard has the key `b`, and the second one the key `a`.
final class WrittenArchive {
    let archive: Archive
    let (first, second): (WrittenLog, WrittenLog)
    var options = Feed.Options(CommandFamilies.standardTable)
    private var cursor: FeedCursor

    init() throws {
        let (store, envelope) = (Store(), try Envelope(keyFile: ""))
        try Archive.create(in: store, envelope, owner: "test", url: "memory")
        guard let archive = try Archive(store, envelope) else { throw MalformedMessage() }
        self.archive = archive
        (first, second) = (
            WrittenLog(1, owning: 0..<8192, in: archive), WrittenLog(2, owning: 8192..<slotCount, in: archive)
        )
        cursor = FeedCursor(archiveID: archive.id, time: 999)
        cursor.positions = [1, 2].map { FeedCursor.Position(at: LogPoint(timeline: $0, offset: 0)) }
    }

    func upload(through time: Int64) throws { for log in [first, second] { try log.upload(through: time) } }

    /// Returns the new entries as text.
    ///
    /// - Parameters:
    ///   - resumes: whether a new feed goes on from the cursor of each step.
    ///   - limit: up to this time, the feed passes shards whose logs have ended.
    func read(resumes: Bool, passingThrough limit: Int64? = nil) throws -> [String] {
        var (feed, entries, endCount) = (try Feed(archive, Catalog([]), at: cursor, options), [String](), 0)
        while endCount < 3 {
            feed.passesSilentShards = limit != nil
            guard let step = try feed.next(through: limit ?? .max) else {
                endCount += feed.isAtEnd ? 1 : 0
                try feed.fetch()
                continue
            }
            entries += step.rollbacks.map { "rollback \($0.slots)" }
            entries += step.entries.map {
                $0.changes.map { $0.words.arguments.arrays.map(\.text).joined(separator: " ") }.joined(separator: ", ")
            }
            (cursor, endCount) = (FeedCursor("\(step.cursor)") ?? cursor, 0)
            if resumes { feed = try Feed(archive, Catalog([]), at: cursor, options) }
        }
        return entries
    }

    /// Returns the changes that a promotion with `--each-shard` applies, and lets `read` go on with the lost ones.
    func promoteEachShard(through end: Int64) throws -> [String] {
        let (common, commonTime) = (try read(resumes: false), cursor.time)
        let later = try read(resumes: false, passingThrough: end)
        cursor = cursor.listing(from: commonTime)
        return common + later
    }
}

extension TransactionID {
    var decision: ApusTransactions.Record { .decision(CommitDecision(self, homeSlot: 0, time: 0, writeSets: [])) }

    var intent: ApusTransactions.Record {
        get throws {
            // All fields after the id are empty or 0.
            try .intent(
                WireReader.reading([UInt8(origin), UInt8(number)] + [UInt8](repeating: 0, count: 32)) {
                    try Intent(from: &$0)
                }
            )
        }
    }
}
