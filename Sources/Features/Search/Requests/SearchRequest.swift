// FT.SEARCH: the best documents of a query, with their fields.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

final class SearchRequest: IndexRequest {
    private struct Options {
        var query: QueryOptions
        var offset = 0
        var count = 10
        var order: (name: [UInt8], isAscending: Bool)?
        /// Nil for all fields.
        var returned: [(property: [UInt8], name: [UInt8])]?
        var hasContent = true
        var showsScores = false
        var explainsScores = false
        var showsPayloads = false
        var showsSortKeys = false
        var keys: [[UInt8]]?
        var payload: [UInt8]?
        var filters: [Condition] = []
        var highlighter = Highlighter()

        init(query: QueryOptions) { self.query = query }

        /// The elements of the reply for one document.
        var width: Int {
            1 + (showsScores ? 1 : 0) + (showsPayloads ? 1 : 0) + (showsSortKeys ? 1 : 0) + (hasContent ? 1 : 0)
        }
    }

    private enum Column {
        static let score = 0
        static let payload = 1
        static let order = 2
        /// The distances of the probes follow, and then the returned fields.
        static let firstDistance = 3
    }

    private(set) var plan: QueryPlan?
    private let options: Options
    private var columns: [(name: [UInt8], column: Int)] = []

    init(_ words: inout OptionReader, _ setting: RequestSetting) throws {
        guard !words.isAtEnd else { throw SearchError("No query string provided") }
        let (schema, text) = (setting.schema, try words.word(for: "FT.SEARCH"))
        options = try Self.options(&words, setting)
        var query = try QueryParser.parse(text, schema, options.query)
        if !options.filters.isEmpty { query.root = .all([query.root] + options.filters, nil) }
        var (plan, subquery) = (
            QueryPlan(), Subquery(query: query, options: options.query, keys: options.keys, payload: options.payload)
        )
        for vectorClause in query.vectorClauses.indices {
            plan.sources.add(.distance(vectorClause: vectorClause), for: Column.firstDistance + vectorClause)
        }
        if let (vectorClause, count) = query.nearest {
            plan.merge = .nearest(count: count, column: Column.firstDistance + vectorClause)
            subquery.cut = (.distance(vectorClause: vectorClause), count)
        }
        try addOrder(&plan, &subquery, schema)
        if options.showsPayloads { plan.sources.add(.payload, for: Column.payload) }
        if options.hasContent, options.count > 0 { try addContent(&plan, query, schema) }
        if options.explainsScores { plan.sources.add(.explanation, for: explanationColumn(query)) }
        plan.subqueries = [subquery]
        self.plan = plan
    }

    private func explanationColumn(_ query: Query) -> Int {
        Column.firstDistance + query.vectorClauses.count + columns.count
    }

    private static func options(_ words: inout OptionReader, _ setting: RequestSetting) throws -> Options {
        var (options, schema) = (Options(query: QueryOptions(setting.settings, setting.schema)), setting.schema)
        func field(ofType type: String, for option: String) throws -> Int {
            let name = try words.word(for: option)
            guard let number = schema.number(ofField: name.withoutMark), schema.fields[number].typeName == type else {
                throw SearchError.badArguments(for: option, "`\(name.shown)` is no \(type) field")
            }
            return number
        }
        while !words.isAtEnd {
            let word = try words.word(for: "FT.SEARCH")
            switch word.keyword {
            case "NOCONTENT": options.hasContent = false
            case "WITHSCORES": options.showsScores = true
            case "EXPLAINSCORE": options.explainsScores = true
            case "WITHPAYLOADS": options.showsPayloads = true
            case "WITHSORTKEYS": options.showsSortKeys = true
            case "LIMIT": (options.offset, options.count) = try PipelineBuilder.limit(&words)
            case "SORTBY":
                options.order = (try words.word(for: "SORTBY").withoutMark, words.take("ASC") || !words.take("DESC"))
            case "INKEYS": options.keys = try words.list(for: "INKEYS")
            case "PAYLOAD": options.payload = try words.word(for: "PAYLOAD")
            case "HIGHLIGHT": options.highlighter.tags = try Highlighter.Tags(&words)
            case "SUMMARIZE": options.highlighter.summary = try Highlighter.Summary(&words)
            case "RETURN": options.returned = (options.returned ?? []) + (try returned(&words))
            case "FILTER":
                let field = try field(ofType: "NUMERIC", for: "FILTER")
                options.filters.append(
                    try .numbers(field: field, from: try words.word(for: "FILTER"), to: try words.word(for: "FILTER"))
                )
            case "GEOFILTER":
                let field = try field(ofType: "GEO", for: "GEOFILTER")
                options.filters.append(
                    try .circle(field: field, try (0..<4).map { _ in try words.word(for: "GEOFILTER") })
                )
            case let option:
                guard try options.query.take(option, &words, schema) else { throw SearchError.unknownArgument(word) }
            }
        }
        guard options.offset + options.count <= QueryPlan.rowLimit else {
            throw SearchError("LIMIT exceeds maximum of \(QueryPlan.rowLimit)")
        }
        guard options.returned?.count ?? 0 <= QueryPlan.columnLimit, options.filters.count <= QueryPlan.stepLimit else {
            throw SearchError(
                "ERR A query has at most \(QueryPlan.columnLimit) properties and \(QueryPlan.stepLimit) filters"
            )
        }
        guard
            !options.highlighter.isWanted || schema.definition.options.isDisjoint(with: [.noOffsets, .noHighlighting])
        else {
            throw SearchError("Cannot use highlight/summarize because the index has NOOFFSETS or NOHL")
        }
        guard options.showsScores || !options.explainsScores else {
            throw SearchError("EXPLAINSCORE must be accompanied with WITHSCORES")
        }
        if options.returned?.isEmpty == true { options.hasContent = false }
        return options
    }

    private static func returned(_ outer: inout OptionReader) throws -> [(property: [UInt8], name: [UInt8])] {
        var (words, returned) = (try outer.group(for: "RETURN"), [(property: [UInt8], name: [UInt8])]())
        while !words.isAtEnd {
            let property = try words.word(for: "RETURN")
            returned.append((property, words.take("AS") ? try words.word(for: "AS") : property))
        }
        return returned
    }

    /// Without SORTBY, the order is that of the scores. Only the nearest vectors without words go by their distance.
    private func addOrder(_ plan: inout QueryPlan, _ subquery: inout Subquery, _ schema: Schema) throws {
        let (query, limit) = (subquery.query, options.offset + options.count)
        let scoresDiffer = query.root.hasWords || !options.query.scorer.usesWords || schema.scoreProperty != nil
        var (key, order) = (
            PipelineStep.SortKey(column: Column.score, isAscending: false), Subquery.Order?.some(.score)
        )
        if let (name, isAscending) = options.order {
            let vectorClause = query.vectorClauses.firstIndex { $0.name == name }
            guard vectorClause != nil || schema.number(ofField: name) != nil || name == Property.keyName else {
                throw SearchError("Property `\(name.shown)` not loaded nor in schema")
            }
            let source =
                try vectorClause.map(Source.distance) ?? schema.source(of: name, dialect: 1, prefersIndex: true)
            plan.sources.add(source, for: Column.order)
            key = .init(column: Column.order, isAscending: isAscending)
            order = source.order(isAscending: isAscending)
        } else if let (vectorClause, _) = query.nearest, !query.root.hasWords {
            key = .init(column: Column.firstDistance + vectorClause, isAscending: true)
        }
        subquery.needsScores = options.count > 0 && (options.showsScores || scoresDiffer && key.column == Column.score)
        if subquery.needsScores { plan.sources.add(.score, for: Column.score) }
        if query.nearest == nil, let order = options.count == 0 ? .score : order { subquery.cut = (order, limit) }
        plan.steps = [.sort([key], limit: limit), .limit(offset: options.offset, count: options.count)]
    }

    private func addContent(_ plan: inout QueryPlan, _ query: Query, _ schema: Schema) throws {
        let implied = query.vectorClauses.compactMap(\.name) + (options.order.map { [$0.name] } ?? [])
        var names: Set<[UInt8]> = []
        for (property, name) in options.returned ?? implied.map({ ($0, $0) }) where names.insert(name).inserted {
            if let vectorClause = query.vectorClauses.firstIndex(where: { $0.name == property }) {
                columns.append((name, Column.firstDistance + vectorClause))
                continue
            }
            let column = Column.firstDistance + query.vectorClauses.count + columns.count
            columns.append((name, column))
            let source = try source(ofReturned: property, schema)
            if source.isStored {
                plan.lateSources.add(source, for: column)
            } else {
                plan.sources.add(source, for: column)
            }
            plan.highlightedColumns[column] = property
        }
        if options.returned == nil { plan.loadsAll = .afterSteps }
        plan.highlighter = options.highlighter
        if plan.highlighter.isWanted { plan.highlighter.learnWords(of: query) }
    }

    /// A number keeps all its digits.
    private func source(ofReturned property: [UInt8], _ schema: Schema) throws -> Source {
        let source = try schema.source(of: property, dialect: options.query.settings.dialect, prefersIndex: false)
        guard case .number(let field) = source else { return source }
        return .stored(schema.properties[field], schema.fields[field].options.contains(.sortable) ? .normalized : .text)
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        guard let (rows, total) = try plan?.combine(parts, budget) else { return }
        let table = try ResultTable(rows[...], columns: columns, total: total, budget)
        let greatest = parts.reduce(0) { max($0, $1.greatestScore) }
        table.write(to: reply, width: options.width) { row in
            reply.label("id")
            reply.bulk(row.key)
            if options.explainsScores, let query = plan?.subqueries[0].query {
                reply.label("score")
                row[explanationColumn(query)].write(
                    explaining: row[Column.score].number ?? 0,
                    greatest: greatest,
                    to: reply
                )
            } else if options.showsScores {
                reply.label("score")
                reply.double((row[Column.score].number ?? 0) / (greatest > 0 ? greatest : 1))
            }
            if options.showsPayloads {
                reply.label("payload")
                row[Column.payload].write(to: reply)
            }
            if options.showsSortKeys {
                reply.label("sortkey")
                Self.sortKey(row[Column.order]).write(to: reply)
            }
            guard options.hasContent else { return }
            reply.label("extra_attributes")
            table.writeValues(of: row, to: reply)
        }
    }

    private static func sortKey(_ value: Value) -> Value {
        switch value {
        case .number(let number): .text([UInt8(ascii: "#")] + withDoubleText(number, \.array))
        case .text(let text): .text([UInt8(ascii: "$")] + text)
        case .literal, .matches: sortKey(value.plain)
        case .missing, .null, .list: .null
        }
    }
}

extension Source {
    /// Nil unless the index can find the first documents in this order without making rows.
    func order(isAscending: Bool) -> Subquery.Order? {
        switch self {
        case .number(let field): .number(field: field, isAscending: isAscending)
        case .distance(let vectorClause) where isAscending: .distance(vectorClause: vectorClause)
        case .score where !isAscending: .score
        default: nil
        }
    }
}
