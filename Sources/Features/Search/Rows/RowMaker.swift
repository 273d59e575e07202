// Makes rows of the documents of a selection, and passes them through the steps of a shard in batches.

internal import ApusProtocol

struct RowMaker {
    /// The first rows are made, and only the keys of later ones are kept.
    struct Split {
        let rowCount: Int
        /// The number of rows and keys together.
        let totalCount: Int
    }

    private static let batchLengths = 8...2048
    /// The size of the rows decides the length of the next batch.
    private static let batchByteCount = 256 << 10

    private let plan: QueryPlan
    private let selection: Selection
    private let subquery: Subquery
    private let context: Context
    private let steps: ArraySlice<PipelineStep>
    private let split: Split?
    private let width: Int
    private let stored: [(column: Int, source: Source)]
    private let indexed: [(column: Int, source: Source)]
    private let hasFilter: Bool
    private var sink: Sink
    private var batch: [Row] = []
    private var batchLength = 32
    private(set) var laterKeys = KeyList()

    init(_ plan: QueryPlan, _ selection: Selection, _ subquery: Subquery, split: Split?, _ context: Context) {
        self.plan = plan
        self.selection = selection
        self.subquery = subquery
        self.context = context
        self.split = split
        steps = plan.steps.prefix(plan.shardStepCount)
        width = plan.width
        stored = plan.sources.filter(\.source.isStored)
        indexed = stored.isEmpty ? plan.sources.all : plan.sources.filter { !$0.source.isStored }
        hasFilter = steps.contains(where: \.isFilter)
        // A cut gives the rows in the order that the step wants.
        let step = subquery.cut == nil ? plan.preparedStep : nil
        sink = Sink(before: split.map { .limit(offset: 0, count: $0.rowCount) } ?? step)
        batch.reserveCapacity(min(batchLength, selection.count))
    }

    mutating func run() throws -> [Row] {
        let (selection, budget) = (selection, context.budget)
        if steps.isEmpty, try sink.groups?.addColumns(of: selection, plan.sources, budget) == true {
            return sink.finish(isPartial: true)
        }
        if let (order, count) = subquery.cut {
            for hit in try selection.best(count, by: order, budget) { try add(hit) }
        } else {
            try selection.forEach { try add($0) }
        }
        try flush()
        return sink.finish(isPartial: true)
    }

    private var wantsKeys: Bool { split.map { $0.rowCount + laterKeys.count < $0.totalCount } ?? false }

    private mutating func add(_ hit: Selection.Hit) throws {
        if sink.isFull {
            guard wantsKeys else { return }
            guard hasFilter else { return try add(laterKey: selection.snapshot.key(at: hit.address)) }
        }
        try context.budget.spend(50 + 15 * width)
        batch.append(try selection.row(of: hit, width: width, from: indexed))
        // The first batches are small, because a LIMIT may need no more.
        if batch.count >= (sink.isFull ? batchLength : min(batchLength, sink.missingCount)) { try flush() }
    }

    private mutating func add(laterKey key: Bytes) throws {
        try context.budget.spend(10)
        // A growing array has up to twice the room that it needs.
        try context.budget.hold(2 * KeyList.byteCount(of: key))
        laterKeys.append(key)
    }

    private mutating func flush() throws {
        guard !batch.isEmpty else { return }
        let (budget, count) = (context.budget, batch.count)
        let before = budget.heldByteCount
        if !stored.isEmpty || plan.loadsAll == .beforeSteps {
            try context.read(stored, all: plan.loadsAll == .beforeSteps, into: &batch, from: 0, subquery)
        }
        for step in steps { try step.run(on: &batch, budget) }
        let byteCount = budget.heldByteCount - before
        budget.release(byteCount)
        let fitting = Self.batchByteCount * count / max(1, byteCount)
        batchLength = min(max(fitting, Self.batchLengths.lowerBound), Self.batchLengths.upperBound)
        for row in batch.dropFirst(sink.room) where wantsKeys { try row.key.withBytes { try add(laterKey: $0) } }
        try sink.add(exchange(&batch, with: []), budget)
    }
}

extension Selection {
    /// Returns a row with the values that the index has.
    func row(of hit: Hit, width: Int, from sources: [(column: Int, source: Source)]) throws -> Row {
        let (segment, document) = (snapshot.portions[hit.address.portion].segment, hit.address.document)
        var row = Row(key: segment.keys[document].array, values: Array(repeating: .missing, count: width))
        for (column, source) in sources {
            let value: Value? =
                switch source {
                case .key: .text(row.key)
                case .score: .number(hit.score)
                case .explanation: try explanation(of: hit)
                // The subquery for the text of a hybrid query has no vector clause.
                case .distance(let vectorClause):
                    distances.dropFirst(vectorClause).first?[hit.address].map(Value.number)
                case .number(let field): segment.columns.numbers[field][document].map(Value.number)
                case .sortableText(let field): segment.columns.texts[field][document].map { .text($0.array) }
                case .payload: segment.columns.payloads[document].map { .text($0.array) }
                case .stored: nil
                }
            if let value { row.values[column] = value }
        }
        return row
    }
}

extension Context {
    /// Fills the rows from `start` on with values of their documents.
    ///
    /// - Parameter all: whether the rows get all fields, too.
    func read(
        _ sources: [(column: Int, source: Source)],
        all: Bool,
        into rows: inout [Row],
        from start: Int,
        _ subquery: Subquery
    ) throws {
        let (budget, hasAllMatches) = (budget, subquery.options.settings.dialect >= 3)
        try read(&rows, from: start) { row, document in
            // The row is counted when it is complete, but it may name one large value thousands of times.
            let before = budget.heldByteCount
            defer { budget.release(budget.heldByteCount - before) }
            for case (let column, .stored(let property, let form)) in sources {
                row[column] = try document.value(property, as: form, budget)
                if form != .allMatches { try budget.hold(row[column].byteCount) }
            }
            if all { row.fields = document.allFields(hasAllMatches: hasAllMatches) }
        }
    }
}
