// Finds the commands of a query in the log, each at the time from which an extraction has it.
//
// A transaction across shards counts from its decision on. Its participants log their changes later, or not at all
// before the log ends. So a second pass reads the decisions, if a match needs one.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCommands
internal import ApusLogFormat
internal import ApusProtocol
internal import ApusTransactions

struct LogSearch {
    struct Hit {
        var time: Int64
        let text: String
        var timelines: Set<TimelineID>
        /// For the change of a participant: its transaction, and a time that is not after the decision.
        fileprivate(set) var transaction: (id: TransactionID, since: Int64)?
    }

    private struct OpenIntent {
        let intent: Intent
        let since: Int64
        let settings: ReplaySettings
    }

    private let query: LogQuery
    private let archive: Archive
    private let table: CommandTable
    private let reporter: any Reporter
    private let isWanted: (_ time: Int64) -> Bool
    private let progress: ProgressCounter
    private var found: [Hit] = []
    private var openIntents: [TimelineID: [TransactionID: OpenIntent]] = [:]
    private var badObjects: Set<String?> = []

    init(
        for query: LogQuery,
        in archive: Archive,
        _ table: CommandTable,
        _ reporter: any Reporter,
        isWanted: @escaping (_ time: Int64) -> Bool
    ) {
        (self.query, self.archive, self.table, self.reporter, self.isWanted) = (
            query, archive, table, reporter, isWanted
        )
        progress = ProgressCounter(title: "Searching the log", total: nil, unit: "bytes", reporter)
    }

    /// Returns the newest matches of each leg between two logical times.
    mutating func hits(in legs: [ReplayRoute.Leg], from start: Int64, until end: Int64) throws -> [Hit] {
        // A parent comes before the timeline that completes its intents.
        for leg in legs.sorted(by: { $0.timeline.origin?.time ?? 0 < $1.timeline.origin?.time ?? 0 }) {
            try search(leg, from: start, until: end)
        }
        let needed =
            found.compactMap(\.transaction) + openIntents.values.joined().map { (id: $0.key, since: $0.value.since) }
        guard let since = needed.map(\.since).min() else { return found }
        let decisions = try decisions(of: Set(needed.map(\.id)), in: legs, from: since, until: end)
        for index in found.indices {
            if let id = found[index].transaction?.id, let time = decisions[id]?.time { found[index].time = time }
        }
        for (timeline, intents) in openIntents {
            for (id, open) in intents {
                guard let (decision, time) = decisions[id] else { continue }
                found += matches(of: open, after: decision).map { Hit(time: time, text: $0, timelines: [timeline]) }
            }
        }
        return found.filter { isWanted($0.time) }
    }

    private mutating func search(_ leg: ReplayRoute.Leg, from start: Int64, until end: Int64) throws {
        let timeline = leg.timeline.id
        var intents = openIntents[timeline] ?? openIntents.removeValue(forKey: leg.timeline.origin?.parent ?? 0) ?? [:]
        var (time, isInRange, settings) = (Int64(0), Bool?.none, ReplaySettings())
        // A participant logs its changes and its release in one MULTI, whose matches `groupCount` counts.
        var (hits, groupCount) = ([Hit]()[...], Int?.none)
        try read(leg, from: start, until: end) { [query, table, isWanted] entry in
            func match(_ arguments: Arguments) {
                guard query.matches(arguments, table) else { return }
                isInRange = isInRange ?? isWanted(time)
                guard isInRange == true else { return }
                hits = hits.suffix(query.limit)
                hits.append(Hit(time: time, text: Self.text(of: arguments), timelines: [timeline]))
                groupCount? += 1
            }
            switch entry {
            case .time(let marked): (time, isInRange) = (marked, nil)
            case .unloggedChange: break
            case .settings(let new): settings = new
            case .record(.intent(let intent)):
                intents[intent.id] = OpenIntent(
                    intent: intent,
                    since: intents[intent.id]?.since ?? time,
                    settings: settings
                )
            case .record(.release(let id)):
                let since = intents.removeValue(forKey: id)?.since ?? 0
                for index in hits.indices.suffix(groupCount ?? 0) { hits[index].transaction = (id, since) }
            case .record, .partialCopy, .placement: break
            case .change(let change): match(change.words)
            case .control(let verb, let words):
                if verb == .multi { groupCount = 0 }
                if verb == .exec { groupCount = nil }
                match(words)
            }
        }
        found += hits
        openIntents[timeline] = intents
    }

    private mutating func decisions(
        of ids: Set<TransactionID>,
        in legs: [ReplayRoute.Leg],
        from start: Int64,
        until end: Int64
    ) throws -> [TransactionID: (decision: CommitDecision, time: Int64)] {
        var decisions: [TransactionID: (decision: CommitDecision, time: Int64)] = [:]
        for leg in legs where leg.run.time >= start && decisions.count < ids.count {
            var time: Int64 = 0
            try read(leg, from: start, until: end) { entry in
                if case .time(let marked) = entry { time = marked }
                guard case .record(.decision(let decision)) = entry, ids.contains(decision.id) else { return }
                decisions[decision.id] = decisions[decision.id] ?? (decision, time)
            }
        }
        return decisions
    }

    private func matches(of open: OpenIntent, after decision: CommitDecision) -> [String] {
        open.intent.commands(after: decision).compactMap { command in
            withExtendedLifetime(open.settings.original(of: command.words.arguments) ?? command.words) { words in
                let isChange = table.command(recordedAs: words.arguments)?.flags.contains(.write) == true
                return isChange && query.matches(words.arguments, table) ? Self.text(of: words.arguments) : nil
            }
        }
    }

    private mutating func read(
        _ leg: ReplayRoute.Leg,
        from start: Int64,
        until end: Int64,
        _ visit: (LogReader.Entry) -> Void
    ) throws {
        let reader = LogReader(archive: archive, leg: leg, assumedSettings: ReplaySettings(renamings: query.renamings))
        do {
            guard let offset = try reader.offset(before: start) ?? reader.offsetOfFirstMark() else { return }
            try reader.read(from: offset, until: end, onObject: progress.add, visit)
        } catch let error as ArchiveError where error.badObject != nil {
            guard badObjects.insert(error.badObject).inserted else { return }
            reporter.note(
                "Warning: \(error) The log of its shard was searched only up to there. --from can begin after it."
            )
        }
    }

    private static func text(of arguments: Arguments) -> String {
        let rest = (1..<min(arguments.count, 5)).map {
            arguments[$0].count > 60 ? arguments[$0][0..<60].text + "…" : arguments[$0].text
        }
        return ([arguments[0].text.uppercased()] + rest + (arguments.count > 5 ? ["…"] : [])).joined(separator: " ")
    }
}
