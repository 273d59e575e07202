// The steps of a pipeline. APPLY and FILTER treat each row alone; the others need all rows, and end in a `Sink`.

internal import ApusProtocol

enum PipelineStep {
    case apply(Expression, column: Int)
    case filter(Expression)
    /// Rows with equal values are ordered by their keys, so that pages neither overlap nor depend on the shards.
    case sort([SortKey], limit: Int?)
    case limit(offset: Int, count: Int)
    case group(Grouping)

    struct SortKey: Equatable {
        let column: Int
        let isAscending: Bool
    }

    var needsAllRows: Bool {
        switch self {
        case .apply, .filter: false
        case .sort, .limit, .group: true
        }
    }

    var isFilter: Bool { if case .filter = self { true } else { false } }

    func run(on rows: inout [Row], _ budget: Budget) throws {
        switch self {
        case .apply(let expression, let column):
            for index in rows.indices {
                rows[index][column] = try expression.evaluate(rows[index], budget)
                try budget.hold(rows[index][column].byteCount)
            }
        case .filter(let condition): try rows.removeAll { try !condition.evaluate($0, budget).isTrue }
        case .limit(let offset, let count):
            rows.removeFirst(min(offset, rows.count))
            rows.removeLast(max(0, rows.count - count))
        case .sort, .group:
            var sink = Sink(before: self, sharesRows: true)
            try sink.add(exchange(&rows, with: []), budget)
            rows = sink.finish(isPartial: false)
        }
    }
}

/// Keeps what a step needs of the rows that arrive.
struct Sink {
    private var rows: [Row] = []
    private var best: TopN<Row>?
    var groups: Groups?
    private var wantedCount = Int.max
    private var memory = StepMemory()
    private let sharesRows: Bool

    /// - Parameters:
    ///   - step: nil to keep all rows.
    ///   - sharesRows: whether the budget holds the memory of the arriving rows already.
    init(before step: PipelineStep?, sharesRows: Bool = false) {
        self.sharesRows = sharesRows
        switch step {
        case .sort(let keys, let limit):
            best = TopN(limit: limit ?? .max) { one, other in
                for key in keys {
                    let order = one[key.column].order(other[key.column], isAscending: key.isAscending)
                    if order != 0 { return order < 0 }
                }
                return one.key.withBytes { key in other.key.withBytes(key.precedes(key:)) }
            }
            wantedCount = limit ?? .max
        case .limit(let offset, let count): wantedCount = offset + count
        case .group(let grouping): groups = Groups(grouping)
        case .apply, .filter, nil: break
        }
    }

    /// Whether further rows would change nothing.
    var isFull: Bool { rows.count >= wantedCount }
    /// The number of rows that it takes until it is full.
    var room: Int { best == nil ? wantedCount - rows.count : .max }
    /// The number of rows that could fill it, or 64 if it is nearly full.
    var missingCount: Int { best == nil ? max(wantedCount - rows.count, rows.isEmpty ? 1 : 64) : .max }

    mutating func add(_ added: [Row], _ budget: Budget) throws {
        try budget.spend(added.count * (best == nil ? 10 : 100))
        if best == nil, groups == nil, rows.isEmpty { rows.reserveCapacity(min(added.count, wantedCount)) }
        for row in added where !isFull {
            if try groups?.add(row, budget) != nil { continue }
            guard best?.accepts(row) != false else { continue }
            if best?.count ?? rows.count < wantedCount, best?.bound == nil {
                try memory.takeRow(byteCount: byteCount(of: row), budget)
            } else {
                try memory.take(byteCount: byteCount(of: row), budget)
            }
            guard let count = best?.count else {
                rows.append(row)
                continue
            }
            best?.add(row)
            if let kept = best?.elements, kept.count <= count {
                memory.keep(byteCount: kept.reduce(0) { $0 + byteCount(of: $1) }, budget)
            }
        }
    }

    private func byteCount(of row: Row) -> Int { sharesRows ? MemoryLayout<Row>.stride : row.byteCount }

    /// - Parameter isPartial: whether other shards add their rows to these.
    mutating func finish(isPartial: Bool) -> [Row] {
        best?.finish() ?? groups.map { isPartial ? $0.packedRows : $0.rows } ?? rows
    }
}
