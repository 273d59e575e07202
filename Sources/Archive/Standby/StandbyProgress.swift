// The applier's part of a `StandbyRecord`. Later versions may add fields at its end.

internal import ApusArchive
internal import ApusEngine
internal import ApusFeed
internal import ApusProtocol

struct StandbyProgress: Equatable, Sendable {
    /// The state of a source that takes no writes itself.
    struct Upstream: Equatable, Sendable {
        /// The moment of the leader that the data of the source show, in Unix milliseconds.
        var wallTime: Int64
        /// Why the source gets no later data; empty if it gets them.
        var failure = ""
    }

    /// The URL of the archive of the other side.
    var url = ""
    /// Nil while the data are no copy of that archive.
    var cursor: FeedCursor?
    /// The time of the cursor, in Unix milliseconds.
    var wallTime: Int64 = 0
    /// The time between two uploads of the source.
    var intervalMilliseconds: Int64 = 0
    var copyCount = 0
    /// The logical time of a copy that continues former data; 0 for the newest time.
    var copyTime: Int64 = 0
    /// Why the applier cannot go on; empty if it can.
    var failure = ""

    /// A random number by which a source names this standby as its successor. The number serves for one switch.
    var identity: UInt64 = 0
    /// After a yield, the identity of the standby that may lead.
    var successor: UInt64 = 0
    /// Set while the last record of the source lets this standby lead: the id of the archive that it will follow.
    var offer: UInt64 = 0
    /// Whether a shard has lost changes after the yield, so that the successor may have other data.
    var needsCopy = false
    /// The own logical time at which this side has begun to lead, or else to be a standby by a copy.
    var leadTime: Int64 = 0
    /// Whether the archive at `url` still lacks the `Fence` of a promotion.
    var owesFence = false

    /// Commands of the last batch that no transaction can hold. They run before the next batch.
    var chores: [[[UInt8]]] = []
    /// Nil until the users of the source have arrived.
    var ownUsers: OwnUsers?

    /// The term that this side leads, or its note of the leader. Version 1.3 has none, and drops it.
    var term: Term?
    /// Nil while the source leads.
    var upstream: Upstream?
    /// The number of the term with which the source has made its `offer`; 0 if it has version 1.3.
    var offerTerm = 0

    init() {}

    init(of record: StandbyRecord) throws {
        guard !record.progress.isEmpty else { return }
        try WireReader.reading(record.progress) { reader in
            (url, cursor) = (try reader.string().text, try reader.flag() ? FeedCursor(from: &reader) : nil)
            (wallTime, intervalMilliseconds, copyCount) = (try reader.time(), try reader.time(), try reader.number())
            (failure, identity, successor) = (try reader.string().text, try reader.varint(), try reader.varint())
            (offer, needsCopy, leadTime) = (try reader.varint(), try reader.flag(), try reader.time())
            (copyTime, owesFence) = (try reader.time(), try reader.flag())
            chores = try reader.list { try $0.list { try $0.string().array } }
            ownUsers = try reader.flag() ? OwnUsers(from: &reader) : nil
            guard !reader.isAtEnd else { return }
            if case let bytes = try reader.string(), !bytes.isEmpty {
                var inner = WireReader(bytes)
                term = try Term(from: &inner)
            }
            upstream = try reader.flag() ? Upstream(wallTime: reader.time(), failure: reader.string().text) : nil
            offerTerm = try reader.number()
        }
    }

    var encoded: [UInt8] {
        var writer = WireWriter()
        writer.text(url)
        writer.flag(cursor != nil)
        cursor?.write(to: &writer)
        writer.numbers(wallTime, intervalMilliseconds, Int64(copyCount))
        writer.text(failure)
        for number in [identity, successor, offer] { writer.varint(number) }
        writer.flag(needsCopy)
        writer.numbers(leadTime, copyTime)
        writer.flag(owesFence)
        writer.list(chores) { $0.list($1) { $0.string($1) } }
        writer.flag(ownUsers != nil)
        ownUsers?.write(to: &writer)
        guard term != nil || upstream != nil || offerTerm != 0 else { return writer.bytes }
        writer.string(term?.encoded ?? [])
        writer.flag(upstream != nil)
        if let upstream {
            writer.numbers(upstream.wallTime)
            writer.text(upstream.failure)
        }
        writer.number(offerTerm)
        return writer.bytes
    }

    /// The moment of the leader that the data show.
    var shownTime: Int64 { min(wallTime, upstream?.wallTime ?? .max) }

    /// A standby that lags by more, beyond its delay, has a finding.
    var patienceMilliseconds: Int64 { 10_000 + 3 * intervalMilliseconds }
}
