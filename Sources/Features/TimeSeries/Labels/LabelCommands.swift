// The commands that find series by their labels, on one node or on all shards.
//
// The series are chosen while all partitions are locked. Much further work runs on a thread, with copies of them.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather

enum LabelCommands {
    private typealias Match = (key: [UInt8], series: Series, open: Sample?)

    private static let valueLimit = 10_000_000
    private static let labelSyntax = "[labels(WITHLABELS | SELECTED_LABELS <label>...)] FILTER <filter>..."
    private static let rangeSyntax = "\(RangeParser.syntax) \(labelSyntax) [grouping{GROUPBY <name> REDUCE <reducer>}]"

    static let all = [
        command(.keys, "ts.queryindex", "Returns the keys of the series with some labels.", 2, "<filter>..."),
        command(
            .lastSamples,
            "ts.mget",
            "Returns the last samples of the series with some labels.",
            3,
            "[LATEST] " + labelSyntax
        ),
        command(.ranges, "ts.mrange", "Returns a range of the series with some labels.", 4, rangeSyntax),
        command(.reversedRanges, "ts.mrevrange", "Like TS.MRANGE, but the latest samples come first.", 4, rangeSyntax),
    ]

    private static func command(
        _ kind: LabelQuery.Kind,
        _ name: String,
        _ summary: String,
        _ arity: Int,
        _ syntax: String
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(arity),
            flags: .readonly,
            traits: .queriesAllShards,
            group: .timeSeries,
            since: "8.0.0",
            complexity: "O(N) where N is the number of series and samples that the command examines",
            scope: .allValues,
            syntax: syntax,
            Command.reportingErrors { try run(kind, $0) }
        )
    }

    private static func run(_ kind: LabelQuery.Kind, _ call: Call) throws {
        var words = call.arguments.arrays
        let scatterRequest = try ScatterRequest.take(from: &words, call)
        let query = try LabelQuery(kind, call, end: words.count)
        let memory = call.host.queryMemory
        if scatterRequest == nil, try ScatterGather.isNeeded(for: call, "A query by labels") {
            return ScatterGather.run(words, call) { scatterGather in
                scatterGather.collect(AnswerLimit(memory).packed) { contents in
                    let isLong = contents.reduce(0) { $0 + $1.count } > 16 * Call.longVisit
                    send(to: scatterGather.deferredReply, isLong ? scatterGather.executor : nil) {
                        try merge(contents, of: query, to: $0, QueryMemory.Reservation(in: memory))
                    }
                }
            }
        }
        guard scatterRequest?.isDismissed(call) != true else { return }
        let coverage = try Coverage(scatterRequest, call)
        let matches = try matches(of: query, coverage, call)
        let databaseSlot = call.databaseSlot
        let write: @Sendable (ReplyBuffer) throws -> Void = { reply in
            var valueCount = 0
            let reservation = QueryMemory.Reservation(in: memory)
            defer { extendLifetime(reservation) }
            let results = try matches.map { match in
                let result = try query.result(match.key, match.series, open: match.open, reservation)
                valueCount += result.rows.values.count
                guard valueCount <= valueLimit else {
                    throw TextError("ERR TSDB: a query by labels takes at most \(valueLimit) values from a node")
                }
                return result
            }
            guard let scatterRequest else { return try query.write(results, to: reply, reservation) }
            let content = results.map(\.packed).packed
            try AnswerLimit(packed: scatterRequest.content).check(content.count)
            let openKeys = results.map(\.key).filter {
                coverage.openSlots.contains(databaseSlot ?? $0.withBytes { hashSlot(of: $0) })
            }
            coverage.answer(with: content, openKeys: openKeys, to: reply)
        }
        let (executor, work) = (call.executor, matches.reduce(0) { $0 + 8 + query.range.work(for: $1.series) })
        let mayLeave = !executor.isInTransaction && !executor.isInScript && executor.featureHost != nil
        if mayLeave, work > Call.longVisit {
            send(to: DeferredReply(call), executor, write)
        } else {
            try write(call.reply)
        }
    }

    /// Writes the reply of the answers of all shards.
    private static func merge(
        _ contents: [[UInt8]],
        of query: LabelQuery,
        to reply: ReplyBuffer,
        _ reservation: QueryMemory.Reservation
    ) throws {
        try reservation.grow(by: 2 * contents.reduce(0) { $0 + $1.count })
        let results = try contents.flatMap(SeriesResult.all)
        try reservation.grow(by: results.reduce(0) { $0 + $1.rows.byteCount / 2 + query.byteCount(ofNamesIn: $1) })
        try query.write(results, to: reply, reservation)
        extendLifetime(reservation)
    }

    /// - Parameter executor: starts a thread for the work; nil to do it at once.
    private static func send(
        to deferredReply: DeferredReply,
        _ executor: Executor?,
        _ write: @escaping @Sendable (ReplyBuffer) throws -> Void
    ) {
        if executor?.featureHost?.startThread(named: "series-query", { deferredReply.send(write) }) != true {
            deferredReply.send(write)
        }
    }

    /// A user finds only the series that the user may read.
    private static func matches(of query: LabelQuery, _ coverage: Coverage, _ call: Call) throws -> [Match] {
        let (required, allows) = (query.matchers.compactMap(\.required), call.executor.keyFilter())
        var (matches, excluded) = ([Match](), Set(coverage.excludedKeys))
        for keyspace in call.keyspaces {
            let index = SeriesIndex.of(keyspace, call)
            for name in index.candidates(withOneOfEach: required, in: call.database)
            where excluded.remove(name) == nil {
                try name.withBytes { bytes throws(CommandError) in
                    let key = call.key(of: bytes)
                    guard keyspace.storedEntry(of: key, in: call.database) != nil else {
                        return index.forget(bytes, in: call.database)
                    }
                    guard coverage.slots?.contains(key.slot) != false, allows?(bytes) != false,
                        let box = call.peek(key, reportsMiss: false)?.box(of: Series.self),
                        query.matchers.allSatisfy({ $0.matches(box.value) })
                    else { return }
                    matches.append(
                        (
                            name, box.value,
                            query.range.showsOpenBucket ? try RuleLinks(of: key, box, call).openSample : nil
                        )
                    )
                }
            }
        }
        return matches
    }
}

extension SeriesResult {
    /// The key, the times, the values, and the names and values of the labels.
    fileprivate var packed: [UInt8] {
        let columns = [rows.times.map { UInt64($0) }, rows.values.map(\.bitPattern)].map { $0.withBytes(\.array) }
        return ([key] + columns + labels.flatMap { [$0.name, $0.value] }).packed
    }

    fileprivate static func all(in packed: [UInt8]) throws -> [SeriesResult] {
        try [[UInt8]](packed: packed).map { packed in
            let parts = try [[UInt8]](packed: packed, leastCount: 3)
            let (times, values) = (parts[1].withBytes(\.words), parts[2].withBytes(\.words))
            return SeriesResult(
                key: parts[0],
                labels: stride(from: 3, to: parts.count - 1, by: 2).map {
                    Label(name: parts[$0], value: parts[$0 + 1])
                },
                rows: Rows(times: times.map { Int(clamping: $0) }, values: values.map(Double.init(bitPattern:)))
            )
        }
    }
}
