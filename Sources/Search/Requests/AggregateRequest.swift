// FT.AGGREGATE: the documents of a query as rows, which pass through steps.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct AggregateRequest: IndexRequest {
    private(set) var plan: QueryPlan?
    private let columns: [(name: [UInt8], column: Int)]
    private let setting: RequestSetting
    private var cursor: (count: Int, idleMilliseconds: Int)?

    init(_ words: inout OptionReader, _ setting: RequestSetting) throws {
        guard !words.isAtEnd else { throw SearchError("No query string provided") }
        let (schema, text) = (setting.schema, try words.word(for: "FT.AGGREGATE"))
        var (options, steps, addsScores) = (QueryOptions(setting.settings, schema), [(String, OptionReader)](), false)
        while !words.isAtEnd {
            let word = try words.word(for: "FT.AGGREGATE")
            if let arguments = try PipelineBuilder.takeStep(word.keyword, &words) {
                steps.append((word.keyword, arguments))
            } else if word.isWord("ADDSCORES") {
                addsScores = true
            } else if word.isWord("WITHCURSOR") {
                cursor = try Self.cursorOptions(&words)
            } else if try !options.take(word.keyword, &words, schema) {
                throw SearchError.unknownArgument(word)
            }
        }
        guard !addsScores || options.scorer != .normalizedBM25 else {
            throw SearchError.unsupported("BM25STD.NORM in FT.AGGREGATE")
        }
        var subquery = Subquery(
            query: try QueryParser.parse(text, schema, options),
            options: options,
            needsScores: addsScores
        )
        var builder = PipelineBuilder(schema, options)
        let distances = try subquery.query.vectorClauses.enumerated().map { place, vectorClause in
            try builder.add(
                vectorClause.name ?? [],
                from: .distance(vectorClause: place),
                isShown: vectorClause.name != nil
            )
        }
        if addsScores { try builder.add(Array("__score"), from: .score) }
        for (keyword, arguments) in steps { try builder.addStep(keyword, arguments) }
        var plan = builder.plan
        if let (vectorClause, count) = subquery.query.nearest {
            plan.merge = .nearest(count: count, column: distances[vectorClause])
        } else if case .sort(let keys, let limit?) = plan.steps.first, keys.count == 1 {
            subquery.cut = plan.sources[keys[0].column]?.order(isAscending: keys[0].isAscending).map { ($0, limit) }
        }
        plan.subqueries = [subquery]
        self.plan = plan
        self.setting = setting
        columns = builder.shown
    }

    private static func cursorOptions(_ words: inout OptionReader) throws -> (count: Int, idleMilliseconds: Int) {
        var (count, idle) = (1000, Cursors.greatestIdleMilliseconds)
        while true {
            if words.take("COUNT") {
                count = try words.integer(for: "COUNT", in: 1...Int(Int32.max))
            } else if words.take("MAXIDLE") {
                idle = min(idle, try words.integer(for: "MAXIDLE", in: 1...Int(Int32.max)))
            } else {
                return (count, idle)
            }
        }
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        guard let plan else { return }
        let (rows, total) = try plan.combine(parts, budget)
        let keepsTotal = plan.steps.allSatisfy {
            switch $0 {
            case .apply, .sort, .limit: true
            case .filter, .group: false
            }
        }
        let table = try ResultTable(rows, columns: columns, total: keepsTotal ? total : rows.count, budget)
        guard let (count, idle) = cursor else { return table.write(to: reply) }
        let cursor = Cursors.Cursor(
            table: table,
            user: setting.user,
            count: count,
            idleMilliseconds: idle,
            byteCount: table.byteCount
        )
        try setting.cursors.write(cursor, to: reply)
    }
}
