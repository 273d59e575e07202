// The common plan of FT.SEARCH, FT.AGGREGATE and FT.HYBRID: documents become rows, which pass through steps.
//
// Each shard runs the steps up to the first that needs all rows, and gives only what that step needs. The entry node
// runs the rest. A node that has all documents takes both roles.

struct QueryPlan {
    /// How the rows of all shards and subqueries become one list.
    enum Merge {
        case concatenation
        /// The rows with the least distances in a column. Each shard sorts its own, unless it has version 1.1.
        case nearest(count: Int, column: Int)
        case fusion(Fusion)
    }

    /// When all fields of a document are read.
    enum Loading { case never, beforeSteps, afterSteps }

    static let rowLimit = 1_000_000
    static let stepLimit = 256
    static let columnLimit = 4096

    var subqueries: [Subquery] = []
    var merge = Merge.concatenation
    var sources = Sources()
    /// Stored columns that no step needs. They are read only for the rows that remain on a shard.
    var lateSources = Sources()
    var loadsAll = Loading.never
    var steps: [PipelineStep] = []
    var highlighter = Highlighter()
    /// The names under which the highlighter knows columns.
    var highlightedColumns: [Int: [UInt8]] = [:]

    var width: Int { max(sources.width, lateSources.width) }

    /// The steps that the shards complete.
    var shardStepCount: Int {
        guard case .concatenation = merge else { return 0 }
        return steps.firstIndex(where: \.needsAllRows) ?? steps.count
    }

    /// The step that the shards prepare.
    var preparedStep: PipelineStep? {
        guard case .concatenation = merge else { return nil }
        return steps.first(where: \.needsAllRows)
    }

    // MARK: On a shard

    /// - Parameter split: for the first page of a cursor.
    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, split: RowMaker.Split? = nil, _ context: Context)
        throws -> ShardResult
    {
        var part = ShardResult()
        for subquery in subqueries {
            let selection = try Selection(
                subquery,
                in: snapshot,
                statistics: subquery.needsStatistics ? statistics : nil,
                context
            )
            if split != nil { part.laterKeys = KeyList() }
            guard selection.count > 0 else {
                part.lists.append([])
                continue
            }
            var maker = RowMaker(self, selection, subquery, split: split, context)
            var rows = try maker.run()
            if split != nil { part.laterKeys = maker.laterKeys }
            if !lateSources.isEmpty || loadsAll == .afterSteps {
                let start = skippedCount(context)
                try context.read(lateSources.all, all: loadsAll == .afterSteps, into: &rows, from: start, subquery)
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

    private func highlight(_ rows: inout [Row], _ schema: Schema, _ language: Language, _ budget: Budget) throws {
        let stemmer = Stemmer(language)
        func highlight(_ value: inout Value, named name: [UInt8]?) throws {
            guard let text = value.shown, let name else { return }
            let marked = try highlighter.apply(to: text, named: name, schema, stemmer, budget)
            try budget.hold(max(0, marked.count - text.count))
            if marked != text { value = .text(marked) }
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
        func list(_ subquery: Int) -> [Row] {
            func rows(of part: ShardResult) -> [Row] { subquery < part.lists.count ? part.lists[subquery] : [] }
            return parts.count == 1 ? rows(of: parts[0]) : parts.flatMap(rows)
        }
        var (rows, total, rest) = (list(0), parts.reduce(0) { $0 + $1.total }, steps.dropFirst(shardStepCount))
        switch merge {
        case .concatenation:
            // One shard has sorted all rows already.
            if case .sort = rest.first, parts.count == 1 { rest = rest.dropFirst() }
            guard case .group(let grouping) = preparedStep else { break }
            var groups = Groups(grouping)
            for row in rows { try groups.merge(row, budget) }
            rows = groups.rows
            rest = rest.dropFirst()
        case .nearest(let count, let column):
            let nearestFirst = [PipelineStep.SortKey(column: column, isAscending: true)]
            if parts.count > 1 || parts.first?.isOfVersion11 == true {
                try PipelineStep.sort(nearestFirst, limit: count).run(on: &rows, budget)
            }
            total = rows.count
            if case .sort(nearestFirst, let limit) = rest.first {
                rows.removeLast(max(0, rows.count - (limit ?? .max)))
                rest = rest.dropFirst()
            }
        case .fusion(let fusion):
            rows = try fusion.fuse(text: rows, vectors: list(1), budget)
            total = rows.count
        }
        for step in rest { try step.run(on: &rows, budget) }
        guard rows.count <= Self.rowLimit else { throw StepMemory.tooManyRows }
        return (rows, total)
    }
}
