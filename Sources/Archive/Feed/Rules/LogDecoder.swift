// Turns the bytes of one shard's log, which arrive in pieces, into marks and groups.

internal import ApusArchive
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusTransactions

/// One command, or the content of a MULTI.
struct LogGroup {
    var end: LogPoint
    /// That of the note that applies.
    var serial: Int64
    var changes: [FeedChange] = []
    var intent: TransactionID?
    var release: TransactionID?
    var decision: TransactionID?
    var standbyRecord: StandbyRecord?

    var hasEffect: Bool { !changes.isEmpty || standbyRecord != nil }
    var isEmpty: Bool { !hasEffect && intent == nil && release == nil && decision == nil }
}

final class LogDecoder {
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

    /// The end of the last whole command.
    private(set) var point: LogPoint
    private(set) var database: Int?
    private let table: CommandTable
    private let assumedSettings: ReplaySettings
    private let (input, requests) = (InputBuffer(), RequestBatch())
    private var partial = PartialRequest()
    private var settings = ReplaySettings()
    private var placement = Placement.spread
    private var group: LogGroup
    private var isInMulti = false
    /// Whether the next command only moves a key.
    private var isMove = false

    /// - Parameter assumedSettings: those of a log that names none.
    init(at point: LogPoint, database: Int?, _ table: CommandTable, assuming assumedSettings: ReplaySettings) {
        (self.point, self.database, self.table, self.assumedSettings) = (point, database, table, assumedSettings)
        group = LogGroup(end: point, serial: 0)
    }

    /// The end of the bytes so far.
    var endOffset: Int64 { point.offset + Int64(input.count) }

    /// Returns a decoder for a timeline that branches off here. An open MULTI has not run there.
    func continued(on timeline: TimelineID) -> LogDecoder {
        LogDecoder(
            at: LogPoint(timeline: timeline, offset: endOffset),
            database: database,
            table,
            assuming: assumedSettings
        )
    }

    func decode(_ piece: Bytes, _ visit: (Item) throws -> Void) throws {
        input.append(piece)
        let (bytes, base) = (input.bytes, point.offset)
        var start = 0
        defer { input.consume(start) }
        while start < bytes.count {
            let (end, stop) = requests.fill(
                from: bytes,
                at: start,
                limits: RequestLimits(bulkByteCount: 1 << 40),
                partial: &partial,
                atMost: 1
            )
            if case .failed = stop { throw damage("no command") }
            (start, point.offset) = (end, base + Int64(end))
            if requests.count > 0, requests[0].count > 0 { try take(requests[0], visit) }
            if stop == .incomplete { break }
        }
    }

    private func take(_ words: Arguments, _ visit: (Item) throws -> Void) throws {
        if words[0].isWord("PING") {
            if words.count == 2 { try take(record: words[1], visit) }
        } else {
            try take(command: settings.original(of: words) ?? OwnedArguments(copying: words))
        }
        guard !isInMulti, !group.isEmpty else { return }
        group.end = point
        try visit(.group(exchange(&group, with: LogGroup(end: point, serial: group.serial))))
    }

    private func take(record bytes: Bytes, _ visit: (Item) throws -> Void) throws {
        if let mark = Mark(bytes) {
            (settings, group.serial) = (assumedSettings, mark.serial)
            if mark.timeline != 0 { try visit(.mark(mark)) }
        } else if let context = MarkContext(bytes) {
            (database, placement) = (context.database, context.placement.placement)
            try visit(.context(context))
        } else if let rule = PlacementRule(record: bytes) {
            placement = rule.placement
            try visit(.placement(rule))
        } else if let named = ReplaySettings(record: bytes) {
            settings = named
        } else if UnloggedChanges.isRecord(bytes) {
            try visit(.unloggedChange)
        } else if bytes.begins(with: Call.moveRecord) {
            isMove = true
        } else {
            do {
                group.standbyRecord = try StandbyRecord(bytes) ?? group.standbyRecord
                switch try Record(bytes) {
                case .intent(let intent): group.intent = intent.id
                case .release(let id): group.release = id
                case .decision(let decision): group.decision = decision.id
                case .forget(let id): try visit(.forget(id))
                case nil: break
                }
            } catch is MalformedMessage {
                throw damage("a record of a newer version of Apus")
            }
        }
    }

    private func take(command owned: OwnedArguments) throws {
        defer { extendLifetime(owned) }
        let (words, name) = (owned.arguments, owned.arguments[0])
        if name.isWord("MULTI") || name.isWord("EXEC") { return isInMulti = name.isWord("MULTI") }
        if name.isWord("REPLCONF") || name.isWord("CLUSTER") || name.isWord("PUBLISH") || name.isWord("SPUBLISH") {
            return
        }
        guard let command = table.command(recordedAs: words), command.arity.allows(words.count) else {
            throw damage("the unknown command \(name[0..<min(name.count, 60)].text.debugDescription)")
        }
        if command.traits.contains(.selectsDatabase) {
            guard let number = parseInteger(words[1]), (0..<1 << 31).contains(number) else {
                throw damage("a bad SELECT")
            }
            return database = Int(number)
        }
        guard !exchange(&isMove, with: false) else { return }
        guard let database else { throw UnknownDatabase() }
        var slot = command.coversDatabase ? placement.slot(ofDatabase: database) : nil
        command.forEachKey(in: words) { slot = slot ?? placement.slot(of: words[$0], in: database) }
        group.changes.append(FeedChange(database: database, command: command, words: owned, slot: slot))
    }

    func damage(_ finding: String) -> ArchiveError {
        let name = "The timeline \(String(point.timeline, radix: 16))"
        return ArchiveError("\(name) has \(finding) near the offset \(point.offset).", badObject: name)
    }
}
