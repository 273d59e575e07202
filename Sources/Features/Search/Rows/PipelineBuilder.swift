// Reads the steps of FT.AGGREGATE and FT.HYBRID, and gives each name a column.

internal import ApusCommands
internal import ApusScatterGather

struct PipelineBuilder {
    private(set) var plan = QueryPlan()
    /// The columns that the reply shows.
    private(set) var shown: [(name: [UInt8], column: Int)] = []
    private let schema: Schema
    private let options: QueryOptions
    private var columns: [[UInt8]: Int] = [:]
    private var columnCount: Int
    /// Whether the rows are groups, which have no documents.
    private var isGrouped = false

    /// - Parameter columnCount: the columns that the caller fills.
    init(_ schema: Schema, _ options: QueryOptions, columnCount: Int = 0) {
        self.schema = schema
        self.options = options
        self.columnCount = columnCount
    }

    /// Returns the arguments of the step whose keyword was read, without looking at them. The parameters and the dialect
    /// may follow the steps.
    static func takeStep(_ keyword: String, _ words: inout OptionReader) throws -> OptionReader? {
        let start = words
        switch keyword {
        case "LOAD": if !words.take("*") { _ = try words.list(for: keyword) }
        case "APPLY", "FILTER":
            _ = try words.word(for: keyword)
            if keyword == "APPLY", words.take("AS") { _ = try words.word(for: "AS") }
        case "LIMIT": _ = try limit(&words)
        case "SORTBY":
            _ = try words.list(for: keyword)
            if words.take("MAX") { _ = try words.word(for: "MAX") }
        case "GROUPBY":
            _ = try words.list(for: keyword)
            while words.take("REDUCE") {
                _ = (try words.word(for: "REDUCE"), try words.list(for: "REDUCE"))
                if words.take("AS") { _ = try words.word(for: "AS") }
            }
        default: return nil
        }
        return start
    }

    static func limit(_ words: inout OptionReader) throws -> (offset: Int, count: Int) {
        let (offset, count) = (try words.integer(for: "LIMIT"), try words.integer(for: "LIMIT"))
        guard offset == 0 || count > 0 else { throw SearchError("The `offset` of the LIMIT must be 0 when `num` is 0") }
        return (offset, count)
    }

    // MARK: Columns

    /// Gives a name to a column, or to a new one.
    @discardableResult
    mutating func add(_ name: [UInt8], from source: Source? = nil, column: Int? = nil, isShown: Bool = true) throws
        -> Int
    {
        let column = column ?? exchange(&columnCount, with: columnCount + 1)
        guard column < QueryPlan.columnLimit else {
            throw SearchError("ERR A query has at most \(QueryPlan.columnLimit) properties")
        }
        if let source { plan.sources.add(source, for: column) }
        if columns.updateValue(column, forKey: name) != nil, let place = shown.firstIndex(where: { $0.name == name }) {
            shown[place].column = column
        } else if isShown {
            shown.append((name, column))
        }
        return column
    }

    /// A field of the index is loaded when a step first names it.
    private mutating func column(named name: [UInt8]) throws -> Int {
        if let column = columns[name] { return column }
        guard !isGrouped, schema.number(ofField: name) != nil || name == Property.keyName || plan.loadsAll != .never
        else {
            throw SearchError("Property `\(name.shown)` not loaded nor in schema")
        }
        return try add(name, from: try schema.source(of: name, dialect: 1, prefersIndex: plan.loadsAll == .never))
    }

    // MARK: Steps

    mutating func addStep(_ keyword: String, _ arguments: OptionReader) throws {
        var words = arguments
        guard plan.steps.count < QueryPlan.stepLimit else {
            throw SearchError("ERR A query has at most \(QueryPlan.stepLimit) steps")
        }
        switch keyword {
        case "LOAD": try load(&words)
        case "FILTER": plan.steps.append(.filter(try expression(try words.word(for: keyword))))
        case "APPLY":
            let text = try words.word(for: keyword)
            let expression = try expression(text)
            plan.steps.append(.apply(expression, column: try add(words.take("AS") ? try words.word(for: "AS") : text)))
        case "LIMIT":
            let (offset, count) = try Self.limit(&words)
            addLimit(offset: offset, count: count)
        case "SORTBY": try sort(&words)
        default: try group(&words)
        }
    }

    mutating func addLimit(offset: Int, count: Int) {
        if case .sort(let keys, let limit) = plan.steps.last {
            plan.steps[plan.steps.count - 1] = .sort(keys, limit: min(limit ?? .max, offset + count))
        }
        plan.steps.append(.limit(offset: offset, count: count))
    }

    private mutating func expression(_ text: [UInt8]) throws -> Expression {
        try ExpressionParser.parse(text, parameters: options.parameters) { try column(named: $0) }
    }

    private mutating func load(_ outer: inout OptionReader) throws {
        guard !isGrouped else { throw SearchError("LOAD cannot be applied after projectors or reducers") }
        guard !outer.take("*") else { return plan.loadsAll = .beforeSteps }
        var words = try outer.group(for: "LOAD")
        while !words.isAtEnd {
            let property = try words.word(for: "LOAD").withoutMark
            let name = words.take("AS") ? try words.word(for: "AS") : property
            // A score or a distance is in no document.
            if let known = columns[property], plan.sources[known]?.isStored != true,
                schema.number(ofField: property) == nil
            {
                try add(name, column: known)
            } else {
                try add(
                    name,
                    from: try schema.source(of: property, dialect: options.settings.dialect, prefersIndex: false)
                )
            }
        }
    }

    private mutating func sort(_ outer: inout OptionReader) throws {
        var (words, keys) = (try outer.group(for: "SORTBY"), [PipelineStep.SortKey]())
        while !words.isAtEnd {
            let column = try column(named: try words.word(for: "SORTBY").withoutMark)
            keys.append(.init(column: column, isAscending: words.take("ASC") || !words.take("DESC")))
        }
        let limit = outer.take("MAX") ? try outer.integer(for: "MAX") : 0
        // In Redis, a LIMIT just before SORTBY applies after it.
        guard case .limit(let offset, let count) = plan.steps.last else {
            return plan.steps.append(.sort(keys, limit: limit > 0 ? limit : nil))
        }
        plan.steps[plan.steps.count - 1] = .sort(keys, limit: limit > 0 ? limit : nil)
        addLimit(offset: offset, count: count)
    }

    private mutating func group(_ words: inout OptionReader) throws {
        var names = try words.list(for: "GROUPBY").map(\.withoutMark)
        let grouped = try names.map { try column(named: $0) }
        var reducers: [Reducer] = []
        while words.take("REDUCE") {
            let (name, arguments) = (try words.word(for: "REDUCE"), try words.group(for: "REDUCE"))
            reducers.append(try Reducer(name, arguments) { try column(named: $0) })
            let generated =
                Array<UInt8>("__generated_alias") + name
                + arguments.remainingWords.map(\.withoutMark).joined(separator: [0x2C])
            names.append(words.take("AS") ? try words.word(for: "AS") : generated.lowered)
        }
        plan.steps.append(.group(Grouping(columns: grouped, reducers: reducers)))
        columns = [:]
        shown = []
        columnCount = 0
        isGrouped = true
        for name in names { try add(name) }
    }
}

extension Schema {
    /// Returns where a property is read.
    ///
    /// - Parameter prefersIndex: whether a sortable text may come from the index, which usually has it in lower case.
    func source(of name: [UInt8], dialect: Int, prefersIndex: Bool) throws -> Source {
        guard name != Property.keyName else { return .key }
        let hasAllMatches = definition.isJSON && dialect >= 3
        guard let number = number(ofField: name) else {
            // A JSON document has no property whose name is no path.
            let isPath = definition.isJSON && name.first == UInt8(ascii: "$")
            return .stored(try Property(name, isJSON: isPath), hasAllMatches ? .allMatches : .text)
        }
        let field = fields[number]
        if hasAllMatches { return .stored(properties[number], .allMatches) }
        if field.kind == .numeric { return .number(field: number) }
        let isInIndex = prefersIndex && field.options.contains(.sortable) && (field.isText || field.isTag)
        return isInIndex ? .sortableText(field: number) : .stored(properties[number], .text)
    }
}
