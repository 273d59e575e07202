// FT.AGGREGATE: the documents of a query as rows, which pass through steps.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct AggregateRequest: IndexRequest {
    private(set) var plan: QueryPlan?
    private let columns: [(name: [UInt8], column: Int)]
    private let setting: RequestSetting
    private var cursor: (count: Int, idleMilliseconds: Int)?
    /// Set if a cursor can make its rows page by page: the plan without its LIMIT, and the rows that this keeps.
    private var paged: (plan: QueryPlan, window: Range<Int>)?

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
            subquery.cut = (.distance(vectorClause: vectorClause), count)
        } else if case .sort(let keys, let limit?) = plan.steps.first, keys.count == 1 {
            subquery.cut = plan.sources[keys[0].column]?.order(isAscending: keys[0].isAscending).map { ($0, limit) }
        }
        plan.subqueries = [subquery]
        self.plan = plan
        self.setting = setting
        columns = builder.shown
        if cursor != nil { paged = Self.paged(plan) }
    }

    var readsInPages: Bool { paged != nil }

    /// Nil unless each row depends only on its document.
    private static func paged(_ plan: QueryPlan) -> (plan: QueryPlan, window: Range<Int>)? {
        guard case .concatenation = plan.merge else { return nil }
        var (plan, window) = (plan, Range<Int>?.none)
        for step in exchange(&plan.steps, with: []) {
            switch step {
            case .limit(let offset, let count) where window == nil: window = offset..<offset + count
            case .filter where window == nil, .apply: plan.steps.append(step)
            case .limit, .filter, .sort, .group: return nil
            }
        }
        return (plan, window ?? 0..<Int.max)
    }

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        switch (context.paging, paged) {
        case (.first, (let plan, let window)?):
            let rowCount = window.lowerBound + min(window.count, cursor?.count ?? 0)
            let split = RowMaker.Split(rowCount: rowCount, totalCount: window.upperBound)
            return try plan.answer(in: snapshot, statistics: statistics, split: split, context)
        case (.keys(let keys), (var plan, _)?):
            plan.subqueries[0].keys = keys
            return try plan.answer(in: snapshot, statistics: statistics, context)
        default: return try plan?.answer(in: snapshot, statistics: statistics, context) ?? ShardResult()
        }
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
        if let page = setting.page { return try write(page, of: parts, to: reply, budget) }
        if let window = paged?.window, parts.allSatisfy({ $0.laterKeys != nil }) {
            return try writeFirstPage(of: parts, in: window, to: reply, budget)
        }
        let (rows, total) = try plan.combine(parts, budget)
        let shownTotal = plan.keepsAllDocuments ? total : rows.count
        let table = try ResultTable(rows.prefix(cursor?.count ?? .max), columns: columns, total: shownTotal, budget)
        guard cursor != nil else { return table.write(to: reply) }
        // A slice would keep the first rows, too.
        let rest = ResultTable(rows: Array(rows.dropFirst(table.rows.count))[...], columns: columns, total: shownTotal)
        table.write(to: reply, cursor: try open(.rows(rest), budget))
    }

    /// Each shard has given enough rows for the page, or all that it has.
    private func writeFirstPage(of parts: [ShardResult], in window: Range<Int>, to reply: ReplyBuffer, _ budget: Budget)
        throws
    {
        let rows = parts.flatMap { $0.lists.joined() }.dropFirst(window.lowerBound).prefix(window.count)
        let (page, lists) = (rows.prefix(cursor?.count ?? 0), parts.compactMap(\.laterKeys))
        try budget.spend(10 * rows.count + lists.reduce(0) { $0 + $1.count })
        var keys = KeyList()
        for row in rows.dropFirst(page.count) { row.key.withBytes { keys.append($0) } }
        for list in lists { keys.append(first: window.count - page.count - keys.count, of: list) }
        keys.fit()
        let total = plan?.keepsAllDocuments == true ? parts.reduce(0) { $0 + $1.total } : page.count + keys.count
        let table = try ResultTable(page, columns: columns, total: total, budget)
        var words = setting.command.arguments.arrays
        words[1] = setting.schema.definition.name
        // Later pages must not depend on a default that has changed.
        words += [Array("DIALECT"), Array("\(plan?.subqueries[0].options.settings.dialect ?? 1)")]
        table.write(
            to: reply,
            cursor: try open(.keys(keys, words: words, setting.schema.definition, total: total), budget)
        )
    }

    private func write(_ page: Cursors.KeyPage, of parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws
    {
        guard paged != nil, !parts.contains(where: \.isOfVersion11) else { throw SearchError.replaced }
        let rows = parts.flatMap { $0.lists.joined() }
        let table = try ResultTable(rows[...], columns: columns, total: page.total, budget)
        table.write(to: reply, cursor: try setting.cursors.finish(page.page))
    }

    /// The cursor takes over the memory of the query, which ends now.
    private func open(_ rest: Cursors.Cursor.Rest, _ budget: Budget) throws -> Int {
        guard let (count, idle) = cursor else { return 0 }
        budget.release(budget.heldByteCount)
        return try setting.cursors.add(
            .init(rest, user: setting.user, count: count, idleMilliseconds: idle),
            budget.memory
        )
    }
}

extension QueryPlan {
    /// Whether no step drops or joins documents, apart from a LIMIT.
    fileprivate var keepsAllDocuments: Bool {
        steps.allSatisfy {
            switch $0 {
            case .apply, .sort, .limit: true
            case .filter, .group: false
            }
        }
    }
}
