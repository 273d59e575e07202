// The common plan of FT.SEARCH, FT.AGGREGATE and FT.HYBRID: documents become rows, which pass through steps.
//
// Each shard runs the steps up to the first that needs all rows, and gives only what that step needs. The entry node
// runs the rest. A node that has all documents takes both roles.

internal import ApusProtocol

/// Where the value of a column comes from.
enum Source {
    case key
    case score
    case distance(vectorClause: Int)
    case number(field: Int)
    case sortableText(field: Int)
    case payload
    /// The document itself, which only a worker can read.
    case stored(Property, StoredForm)

    enum StoredForm {
        case text
        /// The text of a number in its shortest form.
        case normalized
        /// A JSON array of all matches of the path.
        case allMatches
    }
}

struct QueryPlan {
    /// How the rows of all shards and subqueries become one list.
    enum Merge {
        case concatenation
        /// The rows with the least distances in a column.
        case nearest(count: Int, column: Int)
        case fusion(Fusion)
    }

    /// When all fields of a document are read.
    enum Loading { case never, beforeSteps, afterSteps }

    static let rowLimit = 1_000_000
    static let stepLimit = 256
    static let columnLimit = 4096
    /// The most rows that are made at once.
    private static let batchLength = 2048

    var subqueries: [Subquery] = []
    var merge = Merge.concatenation
    /// By column.
    var sources: [Int: Source] = [:]
    /// Stored columns that no step needs. They are read only for the rows that remain on a shard.
    var lateSources: [Int: Source] = [:]
    var loadsAll = Loading.never
    var steps: [PipelineStep] = []
    var highlighter = Highlighter()
    /// The names under which the highlighter knows columns.
    var highlightedColumns: [Int: [UInt8]] = [:]

    /// The steps that the shards complete.
    private var shardStepCount: Int {
        guard case .concatenation = merge else { return 0 }
        return steps.firstIndex(where: \.needsAllRows) ?? steps.count
    }

    /// The step that the shards prepare.
    private var preparedStep: PipelineStep? {
        guard case .concatenation = merge else { return nil }
        return steps.first(where: \.needsAllRows)
    }

    // MARK: On a shard

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        var part = ShardResult()
        for subquery in subqueries {
            let selection = try Selection(
                subquery,
                in: snapshot,
                statistics: subquery.needsStatistics ? statistics : nil,
                context
            )
            var rows = try rows(of: selection, subquery, context)
            if !lateSources.isEmpty || loadsAll == .afterSteps {
                try read(
                    lateSources,
                    all: loadsAll == .afterSteps,
                    into: &rows,
                    from: skippedCount(context),
                    subquery,
                    context
                )
            }
            if highlighter.isWanted { try highlight(&rows, snapshot.schema, subquery.options.language, context.budget) }
            part.lists.append(rows)
            part.total += selection.count
            if subquery.options.scorer == .normalizedBM25 {
                let best = try selection.best(1, by: .score, context.budget)
                part.greatestScore = max(part.greatestScore, best.first?.score ?? 0)
            }
        }
        return part
    }

    /// The first rows that no reply will show, which is known only without other shards.
    private func skippedCount(_ context: Context) -> Int {
        guard context.hasAllDocuments, case .concatenation = merge, case .limit(let offset, _) = steps.last else {
            return 0
        }
        return offset
    }

    private func rows(of selection: Selection, _ subquery: Subquery, _ context: Context) throws -> [Row] {
        var (sink, batch) = (Sink(before: preparedStep), [Row]())
        let (budget, width) = (context.budget, (Array(sources.keys) + lateSources.keys).max().map { $0 + 1 } ?? 0)
        if shardStepCount == 0, try sink.groups?.addColumns(of: selection, sources, budget) == true {
            return sink.finish(isPartial: true)
        }
        let (stored, indexed) = (sources.filter(\.value.isStored), Array(sources.filter { !$0.value.isStored }))
        func flush() throws {
            if !stored.isEmpty || loadsAll == .beforeSteps {
                try read(stored, all: loadsAll == .beforeSteps, into: &batch, from: 0, subquery, context)
            }
            for step in steps.prefix(shardStepCount) { try step.run(on: &batch, budget) }
            try sink.add(exchange(&batch, with: []), budget)
        }
        func add(_ hit: Selection.Hit) throws {
            guard !sink.isFull else { return }
            try budget.spend(50 + 15 * width)
            var row = Row(
                key: selection.snapshot.key(at: hit.address).array,
                values: Array(repeating: .missing, count: width)
            )
            for (column, source) in indexed { row.values[column] = source.value(of: hit, key: row.key, in: selection) }
            batch.append(row)
            // The first batches are small, because a LIMIT may need no more.
            if batch.count >= min(Self.batchLength, sink.missingCount) { try flush() }
        }
        if let (order, count) = subquery.cut {
            try selection.best(count, by: order, budget).forEach(add)
        } else {
            try selection.forEach(add)
        }
        try flush()
        return sink.finish(isPartial: true)
    }

    private func read(
        _ sources: [Int: Source],
        all: Bool,
        into rows: inout [Row],
        from start: Int,
        _ subquery: Subquery,
        _ context: Context
    ) throws {
        try context.read(&rows, from: start) { [hasAllMatches = subquery.options.settings.dialect >= 3] row, document in
            for case (let column, .stored(let property, let form)) in sources {
                row[column] = try form.value(property, of: document)
            }
            if all { row.fields = document.allFields(hasAllMatches: hasAllMatches) }
        }
    }

    private func highlight(_ rows: inout [Row], _ schema: Schema, _ language: Language, _ budget: Budget) throws {
        let stemmer = Stemmer(language)
        func highlight(_ value: inout Value, named name: [UInt8]?) throws {
            guard case .text(let text) = value, let name else { return }
            value = .text(try highlighter.apply(to: text, named: name, schema, stemmer, budget))
        }
        for index in rows.indices {
            for (column, name) in highlightedColumns { try highlight(&rows[index][column], named: name) }
            for place in stride(from: 1, to: rows[index].fields.count, by: 2) {
                let name = rows[index].fields[place - 1].string
                try highlight(&rows[index].fields[place], named: name)
            }
        }
    }

    // MARK: On the entry node

    /// Returns the final rows, and the number of documents that have matched.
    func combine(_ parts: [ShardResult], _ budget: Budget) throws -> (rows: [Row], total: Int) {
        func list(_ subquery: Int) -> [Row] { parts.flatMap { $0.lists.dropFirst(subquery).first ?? [] } }
        var (rows, total, rest) = (list(0), parts.reduce(0) { $0 + $1.total }, steps.dropFirst(shardStepCount))
        switch merge {
        case .concatenation:
            guard case .group(let grouping) = preparedStep else { break }
            var groups = Groups(grouping)
            for row in rows { try groups.merge(row, budget) }
            rows = groups.rows
            rest = rest.dropFirst()
        case .nearest(let count, let column):
            try PipelineStep.sort([.init(column: column, isAscending: true)], limit: count).run(on: &rows, budget)
            total = rows.count
        case .fusion(let fusion):
            rows = try fusion.fuse(text: rows, vectors: list(1), budget)
            total = rows.count
        }
        for step in rest { try step.run(on: &rows, budget) }
        guard rows.count <= Self.rowLimit else { throw StepMemory.tooManyRows }
        return (rows, total)
    }
}

extension Source {
    var isStored: Bool { if case .stored = self { true } else { false } }

    fileprivate func value(of hit: Selection.Hit, key: [UInt8], in selection: Selection) -> Value {
        let (segment, document) = (selection.snapshot.portions[hit.address.portion].segment, hit.address.document)
        let value: Value? =
            switch self {
            case .key: .text(key)
            case .score: .number(hit.score)
            // The subquery for the text of a hybrid query has no vector clause.
            case .distance(let vectorClause):
                selection.distances.dropFirst(vectorClause).first?[hit.address].map(Value.number)
            case .number(let field): segment.columns.numbers[field][document].map(Value.number)
            case .sortableText(let field): segment.columns.texts[field][document].map { .text($0.array) }
            case .payload: segment.columns.payloads[document].map { .text($0.array) }
            case .stored: nil
            }
        return value ?? .missing
    }
}

extension Source.StoredForm {
    fileprivate func value(_ property: Property, of document: StoredDocument) throws -> Value {
        let value = try document.value(property, hasAllMatches: self == .allMatches)
        guard self == .normalized, let number = value.number else { return value }
        return .text(withDoubleText(number, \.array))
    }
}
