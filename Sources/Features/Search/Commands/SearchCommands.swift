// The feature of search, and the commands that read indexes.

public import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather

extension Feature {
    public static let search = Feature(
        commands: SearchCommands.all + DefinitionCommands.all + TransferCommands.all + DocumentCommands.all
            + SuggestionCommands.all,
        valueTypes: [Suggestions.self],
        module: Module("search", version: 80800, isAlwaysListed: true),
        state: Catalog.self
    )
}

extension Command.Group {
    static let search = Self("search")
}

extension Call {
    var catalog: Catalog { executor.core.catalog }
    var userName: [UInt8] { executor.session?.user?.name ?? [] }

    /// The index that the first argument names.
    func schema(orThrow error: @autoclosure () -> SearchError) throws -> Schema {
        guard let schema = catalog.item(named: arguments[1].array)?.schema else { throw error() }
        return schema
    }
}

enum SearchCommands {
    static let all = [
        search, aggregate, hybrid, profile, information, tags, spelling, cursor, explain, explainInLines, list,
    ]

    private static func request(
        _ type: any IndexRequest.Type,
        _ name: String,
        _ summary: String,
        arity: Command.Arity,
        since: String,
        syntax: String
    ) -> Command {
        let type = UnsafeTransfer(type)
        return Command(
            name,
            summary,
            arity: arity,
            flags: .readonly,
            traits: .queriesAllShards,
            group: .search,
            since: since,
            complexity: "O(N) where N is the number of documents that the command examines",
            scope: .everything,
            syntax: syntax,
            Command.reportingErrors { try submit(type.value, $0) }
        )
    }

    /// Runs the request of a client, or that of another node.
    static func submit(_ type: any IndexRequest.Type, _ call: Call) throws {
        guard ScatterRequest.mayFollow(call) else {
            return try run(
                Submission(type: type, OwnedArguments(copying: call.arguments), user: call.userName),
                nil,
                call
            )
        }
        var words = call.arguments.arrays
        let scatterRequest = try ScatterRequest.take(from: &words, call)
        try run(Submission(type: type, OwnedArguments(words), user: call.userName), scatterRequest, call)
    }

    private static func run(_ submission: Submission, _ scatterRequest: ScatterRequest?, _ call: Call) throws {
        if scatterRequest == nil, try ScatterGather.isNeeded(forSearch: call) {
            return ScatterGather.run(submission, call)
        }
        guard scatterRequest?.isDismissed(call) != true else { return }
        try LocalQuery.run(submission, scatterRequest, call)
    }

    private static let search = request(
        SearchRequest.self,
        "ft.search",
        "Returns the documents of an index that match a query.",
        arity: .atLeast(2),
        since: "1.0.0",
        syntax: "<index> <query> [<option>...]"
    )

    private static let aggregate = request(
        AggregateRequest.self,
        "ft.aggregate",
        "Groups, computes, filters and sorts the documents that match a query.",
        arity: .atLeast(2),
        since: "1.1.0",
        syntax: "<index> <query> [<step>...]"
    )

    private static let hybrid = request(
        HybridRequest.self,
        "ft.hybrid",
        "Ranks documents by a query of text and a query of vectors together.",
        arity: .atLeast(7),
        since: "8.4.0",
        syntax: "<index> <clause>..."
    )

    private static let profile = request(
        ProfileRequest.self,
        "ft.profile",
        "Runs a query, and returns its result with the time that each shard has taken.",
        arity: .atLeast(5),
        since: "2.2.0",
        syntax: "<index> type(SEARCH | AGGREGATE | HYBRID) [LIMITED] QUERY <argument>..."
    )

    private static let information = request(
        InformationRequest.self,
        "ft.info",
        "Returns the definition and the figures of an index.",
        arity: .atLeast(2),
        since: "1.0.0",
        syntax: "<index>"
    )

    private static let tags = request(
        TagsRequest.self,
        "ft.tagvals",
        "Returns the distinct tags of a field.",
        arity: .atLeast(3),
        since: "1.0.0",
        syntax: "<index> <field>"
    )

    private static let spelling = request(
        SpellingRequest.self,
        "ft.spellcheck",
        "Suggests words of an index or of dictionaries for the unknown words of a query.",
        arity: .atLeast(3),
        since: "1.4.0",
        syntax: "<index> <query> [<option>...]"
    )

    private static let cursor = Command(
        "ft.cursor",
        "Reads the next rows of an aggregation, or ends it.",
        arity: .atLeast(4),
        flags: .readonly,
        traits: .queriesAllShards,
        group: .search,
        since: "1.1.0",
        complexity: "O(N) where N is the number of returned rows",
        scope: .everything,
        syntax: "action(READ | DEL) <index> <cursor> [COUNT <count>]",
        Command.reportingErrors { call in
            var words = OptionReader(call, from: 1)
            let reads = words.take("READ")
            guard reads || words.take("DEL") else { throw SearchError("Unknown subcommand") }
            // A temporary index is in use while its cursors are read.
            _ = call.catalog.item(named: try words.word(for: "FT.CURSOR"))
            let id = try words.integer(for: "the cursor", in: 0...Int.max)
            let count = reads && words.take("COUNT") ? try words.integer(for: "COUNT", in: 1...Int(Int32.max)) : nil
            guard words.isAtEnd else { throw words.unknownArgument }
            if reads { return try read(cursor: id, count: count, call) }
            guard call.catalog.cursors.remove(id, of: call.userName) else { throw SearchError("Cursor does not exist") }
            call.reply.ok()
        }
    )

    private static func read(cursor id: Int, count: Int?, _ call: Call) throws {
        let cursors = call.catalog.cursors
        guard let (page, content) = cursors.nextPage(of: id, for: call.userName, count: count) else {
            throw SearchError.unknownCursor
        }
        switch content {
        case .rows(let table): table.write(to: call.reply, cursor: try cursors.finish(page))
        case .query(let words, let page):
            try run(
                Submission(type: AggregateRequest.self, OwnedArguments(words), user: call.userName, page: page),
                nil,
                call
            )
        }
    }

    private static let explain = explaining("ft.explain", "Returns the parsed form of a query as one text.") {
        lines,
        reply in
        reply.bulk(lines.map { $0 + "\n" }.joined())
    }

    private static let explainInLines = explaining("ft.explaincli", "Returns the parsed form of a query as lines.") {
        lines,
        reply in
        reply.array(lines.count + 1)
        for line in lines + [""] { reply.simple(quoting: Array(line)) }
    }

    private static func explaining(
        _ name: String,
        _ summary: String,
        _ write: @escaping @Sendable ([String], ReplyBuffer) -> Void
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(3),
            flags: .readonly,
            group: .search,
            since: "1.0.0",
            scope: .nothing,
            syntax: "<index> <query> [<option>...]",
            Command.reportingErrors { call in
                let schema = try call.schema(orThrow: SearchRequest.error(forUnknownIndex: call.arguments[1].array))
                let submission = Submission(
                    type: SearchRequest.self,
                    OwnedArguments(copying: call.arguments),
                    user: call.userName
                )
                let request = try submission.parse(for: schema, SearchSettings(of: call.executor), call.catalog.cursors)
                    .request
                write(request.plan?.subqueries.flatMap { $0.query.explanation(schema) } ?? [], call.reply)
            }
        )
    }

    private static let list = Command(
        "ft._list",
        "Returns the names of all indexes.",
        arity: .exactly(1),
        flags: .readonly,
        group: .search,
        since: "2.0.0",
        complexity: "O(N) where N is the number of indexes",
        scope: .nothing
    ) { call in
        let names = call.catalog.definitions.keys.sorted { $0.lexicographicallyPrecedes($1) }
        call.reply.set(names.count)
        for name in names { call.reply.simple(quoting: name) }
    }
}
