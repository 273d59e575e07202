// Turns one shard's log into marks and groups, and finds the slot of each change.

internal import ApusArchive
internal import ApusCommands
internal import ApusEngine
internal import ApusLogFormat
internal import ApusProtocol
internal import ApusTransactions

/// One command, or the content of a MULTI.
struct LogGroup {
    var end: LogPoint
    /// The serial of the note that applies.
    var serial: Int64
    var changes: [FeedChange] = []
    var intent: TransactionID?
    var release: TransactionID?
    var decision: TransactionID?
    var standbyRecord: StandbyRecord?

    var hasEffect: Bool { !changes.isEmpty || standbyRecord != nil }
    var isEmpty: Bool { !hasEffect && intent == nil && release == nil && decision == nil }
}

final class GroupDecoder {
    enum Item {
        case mark(Mark)
        case context(MarkContext)
        case placement(PlacementRule)
        case group(LogGroup)
        case forget(TransactionID)
        case unloggedChange
    }

    /// A log of 1.2 has a change before its first SELECT.
    struct UnknownDatabase: Error {}

    private let timeline: TimelineID
    private let log: LogDecoder
    private let table: CommandTable
    private var placement = Placement.spread
    private var group: LogGroup

    /// - Parameter assumedSettings: the settings for a log that does not name its own.
    init(at point: LogPoint, database: Int?, _ table: CommandTable, assuming assumedSettings: ReplaySettings) {
        (timeline, self.table) = (point.timeline, table)
        log = LogDecoder(at: point.offset, database: database, assuming: assumedSettings)
        group = LogGroup(end: point, serial: 0)
    }

    /// The end of the last whole command.
    var point: LogPoint { LogPoint(timeline: timeline, offset: log.offset) }
    /// The end of the bytes so far.
    var endOffset: Int64 { log.endOffset }
    var database: Int? { log.database }

    /// Returns a decoder for a timeline that branches off here. An open MULTI has not run there.
    func continued(on timeline: TimelineID) -> GroupDecoder {
        GroupDecoder(
            at: LogPoint(timeline: timeline, offset: endOffset),
            database: database,
            table,
            assuming: log.assumedSettings
        )
    }

    func decode(_ piece: Bytes, _ visit: (Item) throws -> Void) throws {
        log.append(piece)
        while case let wasInMulti = log.isInMulti, let unit = try nextUnit() {
            switch unit {
            case .change(let change): try add(change)
            case .record(let record, _): try take(record, visit)
            // The piece begins after the changes of this group, and the reader must learn that it has missed them.
            case .control(.exec, _) where !wasInMulti: try visit(.group(LogGroup(end: point, serial: group.serial)))
            case .control: break
            }
            guard !log.isInMulti, !group.isEmpty else { continue }
            group.end = point
            try visit(.group(exchange(&group, with: LogGroup(end: point, serial: group.serial))))
        }
    }

    private func nextUnit() throws -> LogUnit? { do { return try log.next() } catch { throw damage(error.finding) } }

    private func take(_ record: LogRecord, _ visit: (Item) throws -> Void) throws {
        switch record {
        case .mark(let mark):
            group.serial = mark.serial
            if mark.timeline != 0 { try visit(.mark(mark)) }
        case .context(let context):
            placement = context.placement.placement
            try visit(.context(context))
        case .placement(let rule):
            placement = rule.placement
            try visit(.placement(rule))
        case .unloggedChange: try visit(.unloggedChange)
        case .standby(let record): group.standbyRecord = record
        case .transaction(.intent(let intent)): group.intent = intent.id
        case .transaction(.release(let id)): group.release = id
        case .transaction(.decision(let decision)): group.decision = decision.id
        case .transaction(.forget(let id)): try visit(.forget(id))
        case .unreadable(.standby), .unreadable(.transaction): throw damage("a record of a newer version of Apus")
        case .settings, .move, .definitions, .position, .unreadable: break
        }
    }

    private func add(_ change: LogChange) throws {
        let (words, name) = (change.words, change.words[0])
        guard let command = table.command(recordedAs: words), command.arity.allows(words.count) else {
            throw damage("the unknown command \(name[0..<min(name.count, 60)].text.debugDescription)")
        }
        guard !change.isMove else { return }
        guard let database = change.database else { throw UnknownDatabase() }
        var slot = command.coversDatabase ? placement.slot(ofDatabase: database) : nil
        command.forEachKey(in: words) { slot = slot ?? placement.slot(of: words[$0], in: database) }
        group.changes.append(
            FeedChange(database: database, command: command, words: OwnedArguments(copying: words), slot: slot)
        )
    }

    func damage(_ finding: String) -> ArchiveError {
        let name = "The timeline \(String(point.timeline, radix: 16))"
        return ArchiveError("\(name) has \(finding) near the offset \(point.offset).", badObject: name)
    }
}
