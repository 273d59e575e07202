// FT.HYBRID: one ranking from a query of text and a query of vectors.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusSystem
internal import ApusVectorSets

struct HybridRequest: IndexRequest {
    private(set) var plan: QueryPlan?
    private var columns: [(name: [UInt8], column: Int)] = []
    private var fusion = Fusion()
    /// The names of scores, by their column.
    private var names: [Int: [UInt8]] = [:]
    private let startTime = Clock.monotonicNanoseconds()

    /// The clause VSIM.
    private struct Similarity {
        let field, vector: [UInt8]
        var reach = VectorClause.Reach.nearest(10)
        var options: [(name: String, value: [UInt8])] = []
        var filter: [UInt8]?
    }

    init(_ words: inout OptionReader, _ setting: RequestSetting) throws {
        var (options, schema) = (QueryOptions(setting.settings, setting.schema), setting.schema)
        options.settings.dialect = max(2, options.settings.dialect)
        guard words.take("SEARCH") else { throw SearchError("FT.HYBRID needs SEARCH after the index") }
        let text = try words.word(for: "SEARCH")
        while !words.take("VSIM") {
            if words.take("SCORER") {
                options.scorer = try Scorer(name: try words.word(for: "SCORER"))
            } else if try !takeName(&words, of: Fusion.Column.textScore) {
                throw words.isAtEnd ? SearchError("FT.HYBRID needs VSIM") : words.unknownArgument
            }
        }
        let similarity = try similarity(&words)
        var steps: [(keyword: String, arguments: OptionReader)] = []
        while !words.isAtEnd {
            let word = try words.word(for: "FT.HYBRID")
            if let arguments = try PipelineBuilder.takeStep(word.keyword, &words) {
                steps.append((word.keyword, arguments))
                continue
            }
            switch word.keyword {
            case "COMBINE": try readCombination(&words)
            case "YIELD_SCORE_AS": names[Fusion.Column.combined] = try words.word(for: "YIELD_SCORE_AS")
            case "NOSORT": break  // Any order is right.
            case "WITHCURSOR": throw SearchError.unsupported("WITHCURSOR in FT.HYBRID")
            case let option:
                guard try options.take(option, &words, schema) else { throw SearchError.unknownArgument(word) }
            }
        }
        let subqueries = [try textSubquery(text, options, schema), try vectorSubquery(similarity, options, schema)]
        var plan = try pipeline(steps, options, schema)
        fusion.normalizesText = options.scorer == .normalizedBM25
        plan.sources.add(.score, for: Fusion.Column.textScore)
        plan.sources.add(
            .distance(vectorClause: subqueries[1].query.vectorClauses.count - 1),
            for: Fusion.Column.vectorScore
        )
        plan.subqueries = subqueries
        plan.merge = .fusion(fusion)
        self.plan = plan
    }

    private mutating func takeName(_ words: inout OptionReader, of column: Int) throws -> Bool {
        guard words.take("YIELD_SCORE_AS") else { return false }
        names[column] = try words.word(for: "YIELD_SCORE_AS")
        return true
    }

    /// Reads a count, and so many names and values.
    private mutating func pairs(_ outer: inout OptionReader, for clause: String, column: Int) throws -> [(
        name: String, value: [UInt8]
    )] {
        var (words, pairs) = (try outer.group(for: clause), [(name: String, value: [UInt8])]())
        while !words.isAtEnd {
            if try !takeName(&words, of: column) {
                pairs.append((try words.word(for: clause).keyword, try words.word(for: clause)))
            }
        }
        return pairs
    }

    private mutating func similarity(_ words: inout OptionReader) throws -> Similarity {
        var similarity = Similarity(field: try words.word(for: "VSIM").withoutMark, vector: try words.word(for: "VSIM"))
        if case let method = words.keyword, method == "KNN" || method == "RANGE" {
            words.skip()
            let (all, needed) = (
                try pairs(&words, for: method, column: Fusion.Column.vectorScore), method == "KNN" ? "K" : "RADIUS"
            )
            guard let value = all.last(where: { $0.name == needed })?.value else {
                throw SearchError("\(method) needs \(needed)")
            }
            similarity.reach =
                method == "KNN"
                ? .nearest(try value.integer(for: "K", in: 0...QueryPlan.rowLimit))
                : .radius(try value.number(for: "RADIUS"))
            similarity.options = all.filter { $0.name != needed }
        }
        while true {
            if similarity.filter == nil, words.take("FILTER") {
                _ = words.take("1")  // Some clients count the words.
                similarity.filter = try words.word(for: "FILTER")
            } else if try !takeName(&words, of: Fusion.Column.vectorScore) {
                return similarity
            }
        }
    }

    private mutating func readCombination(_ words: inout OptionReader) throws {
        let method = try words.word(for: "COMBINE").keyword
        guard method == "RRF" || method == "LINEAR" else { throw SearchError.unsupported("COMBINE \(method)") }
        var (constant, alpha, beta) = (60.0, 0.3, 0.7)
        for (name, value) in try pairs(&words, for: method, column: Fusion.Column.combined) {
            switch name {
            case "WINDOW": fusion.window = try value.integer(for: name, in: 1...QueryPlan.rowLimit)
            case "CONSTANT" where method == "RRF": constant = try value.number(for: name)
            case "ALPHA" where method == "LINEAR": alpha = try value.number(for: name)
            case "BETA" where method == "LINEAR": beta = try value.number(for: name)
            default: throw SearchError.unsupported("The option \(name) of \(method)")
            }
        }
        fusion.method = method == "RRF" ? .ranks(constant: constant) : .linear(text: alpha, vector: beta)
    }

    private func textSubquery(_ text: [UInt8], _ options: QueryOptions, _ schema: Schema) throws -> Subquery {
        let query = try QueryParser.parse(text, schema, options)
        guard query.vectorClauses.isEmpty else {
            throw SearchError("Vector expressions are not allowed in FT.HYBRID SEARCH")
        }
        return Subquery(query: query, options: options, needsScores: true, cut: (.score, fusion.window))
    }

    private mutating func vectorSubquery(_ similarity: Similarity, _ options: QueryOptions, _ schema: Schema) throws
        -> Subquery
    {
        var query = try similarity.filter.map { try QueryParser.parse($0, schema, options) } ?? Query(root: .everything)
        guard query.vectorClauses.isEmpty else {
            throw SearchError("Vector expressions are not allowed in FT.HYBRID VSIM FILTER")
        }
        let named =
            similarity.vector.first == UInt8(ascii: "$")
            ? options.parameters[Array(similarity.vector.dropFirst())] : nil
        var vectorClause = try VectorClause(
            field: similarity.field,
            blob: named ?? similarity.vector,
            reach: similarity.reach,
            schema
        )
        for (name, value) in similarity.options { try vectorClause.set(name, to: value) }
        query.vectorClauses = [vectorClause]
        fusion.metric = schema.fields[vectorClause.field].vector?.metric ?? .cosine
        if case .nearest(let count) = vectorClause.reach {
            fusion.vectorCount = count
        } else {
            query.root = .all([query.root, .vectors(vectorClause: 0)], nil)
            fusion.vectorCount = fusion.window
        }
        return Subquery(query: query, options: options, cut: (.distance(vectorClause: 0), fusion.window))
    }

    private mutating func pipeline(
        _ steps: [(keyword: String, arguments: OptionReader)],
        _ options: QueryOptions,
        _ schema: Schema
    ) throws -> QueryPlan {
        var builder = PipelineBuilder(schema, options, columnCount: Fusion.Column.count)
        let loads = steps.contains { $0.keyword == "LOAD" }
        if !loads { try builder.add(Property.keyName, from: .key) }
        try builder.add(
            Array("__score"),
            column: Fusion.Column.combined,
            isShown: !loads && names[Fusion.Column.combined] == nil
        )
        try builder.add(Array("__combined_score"), column: Fusion.Column.combined, isShown: false)
        for (column, name) in names.sorted(by: { $0.key < $1.key }) { try builder.add(name, column: column) }
        for (keyword, arguments) in steps { try builder.addStep(keyword, arguments) }
        if !steps.contains(where: { $0.keyword == "LIMIT" }) { builder.addLimit(offset: 0, count: 10) }
        columns = builder.shown
        return builder.plan
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        guard let (rows, total) = try plan?.combine(parts, budget) else { return }
        let table = try ResultTable(rows[...], columns: columns, total: total, budget)
        reply.map(4)
        reply.simple("total_results")
        reply.integer(total)
        reply.simple("results")
        reply.array(rows.count)
        for row in rows { table.writeValues(of: row, to: reply) }
        reply.simple("warnings")
        reply.array(0)
        reply.simple("execution_time")
        reply.double(Double(Clock.monotonicNanoseconds() - startTime) / 1e6)
    }
}
