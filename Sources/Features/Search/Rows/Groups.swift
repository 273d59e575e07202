// Collects rows in the groups of one GROUPBY.

internal import ApusProtocol
internal import ApusScatterGather

struct Grouping {
    let columns: [Int]
    let reducers: [Reducer]
}

/// The row of a group has the values of the grouped columns, and then one for each reducer.
struct Groups {
    private let grouping: Grouping
    private var places: [[Value]: Int] = [:]
    private var groups: [(values: [Value], states: [Reducer.State])] = []
    private var memory = StepMemory()

    init(_ grouping: Grouping) { self.grouping = grouping }

    /// A row belongs to a group for each element of a list.
    mutating func add(_ row: Row, _ budget: Budget) throws {
        var (combinations, byteCount): ([[Value]], Int) = ([[]], 0)
        defer { budget.release(byteCount) }
        for column in grouping.columns {
            guard case .list = row[column] else {
                for index in combinations.indices { combinations[index].append(row[column]) }
                continue
            }
            let elements = row[column].elements.isEmpty ? [.null] : row[column].elements
            guard combinations.count * elements.count <= QueryPlan.rowLimit else { throw StepMemory.tooManyRows }
            let added = combinations.count * elements.count * (48 + 16 * grouping.columns.count)
            try budget.hold(added)
            byteCount += added
            combinations = combinations.flatMap { values in elements.map { values + [$0] } }
        }
        try budget.spend(combinations.count * (80 + 30 * grouping.reducers.count))
        for values in combinations {
            let place = try place(of: values, budget)
            for (index, reducer) in grouping.reducers.enumerated() {
                try memory.take(byteCount: reducer.add(row, to: &groups[place].states[index]), budget)
            }
        }
    }

    /// Adds one of `packedRows`.
    mutating func merge(_ row: Row, _ budget: Budget) throws {
        try budget.spend(row.byteCount / 2)
        let (width, place) = (grouping.columns.count, try place(of: grouping.columns.indices.map { row[$0] }, budget))
        for (index, reducer) in grouping.reducers.enumerated() {
            try memory.take(byteCount: reducer.merge(row[width + index], into: &groups[place].states[index]), budget)
        }
    }

    private mutating func place(of values: [Value], _ budget: Budget) throws -> Int {
        // NaN is not equal to itself.
        let values = values.map { $0.isAbsent || $0 != $0 ? Value.null : $0 }
        let identity = values.map(\.identity)
        if let place = places[identity] { return place }
        // A group becomes a row at the end.
        let byteCount = values.reduce(200 + 120 * grouping.reducers.count) { $0 + $1.byteCount }
        try memory.takeRow(byteCount: 2 * byteCount, budget)
        places[identity] = groups.count
        groups.append((values, grouping.reducers.map { _ in Reducer.State() }))
        return groups.count - 1
    }

    /// The groups with their states, for the entry node.
    var packedRows: [Row] { groups.map { Row(key: [], values: $0.values + $0.states.map(\.packed)) } }

    var rows: [Row] {
        groups.map {
            Row(
                key: Value.list($0.values).packed,
                values: $0.values + zip(grouping.reducers, $0.states).map { $0.result(of: $1) }
            )
        }
    }

    /// Groups by one sortable text at most, and reduces only numbers, straight from the columns of the index.
    ///
    /// - Parameter sources: for each column.
    /// - Returns: false, before it does anything, if the grouping needs more than that.
    mutating func addColumns(of selection: Selection, _ sources: Sources, _ budget: Budget) throws -> Bool {
        let keys = grouping.columns.map { if case .sortableText(let field) = sources[$0] { field } else { Int?.none } }
        let operands = grouping.reducers.map {
            if case .number(let field) = $0.column.flatMap({ sources[$0] }) { field } else { Int?.none }
        }
        let arePlain = zip(grouping.reducers, operands).allSatisfy {
            $0.usesOnlyMoments && ($0.column == nil || $1 != nil)
        }
        guard keys.count <= 1, !keys.contains(nil), arePlain else { return false }
        for (portion, documents) in zip(selection.snapshot.portions, selection.matches) {
            let columns = portion.segment.columns
            let texts = keys.first?.map { columns.texts[$0] } ?? TextColumn()
            try budget.spend((documents.count + texts.codeCount) * (1 + operands.count))
            var counts = [Int](repeating: 0, count: texts.codeCount)
            documents.forEach { counts[texts.code(of: $0)] &+= 1 }
            try budget.spend(100 * counts.count { $0 > 0 })
            let places = try counts.indices.map { code in
                counts[code] == 0
                    ? 0
                    : try place(of: keys.map { _ in texts.text(ofCode: code).map { .text($0.array) } ?? .null }, budget)
            }
            for (index, field) in operands.enumerated() {
                var moments = counts.map { Moments(count: field == nil ? $0 : 0) }
                if let numbers = field.map({ columns.numbers[$0] }) {
                    documents.forEach { if let number = numbers[$0] { moments[texts.code(of: $0)].add(number) } }
                }
                for code in counts.indices where counts[code] > 0 {
                    groups[places[code]].states[index].moments.add(moments[code])
                }
            }
        }
        return true
    }
}

/// Counts what one step of a query keeps in memory.
struct StepMemory {
    static let tooManyRows = SearchError(
        "ERR The query needs more than \(QueryPlan.rowLimit) rows or groups. Narrow it, or add LIMIT"
    )

    private var rowCount = 0
    private var byteCount = 0

    mutating func takeRow(byteCount: Int, _ budget: Budget) throws {
        rowCount += 1
        guard rowCount <= QueryPlan.rowLimit else { throw Self.tooManyRows }
        try take(byteCount: byteCount, budget)
    }

    mutating func take(byteCount count: Int, _ budget: Budget) throws {
        try budget.hold(count)
        byteCount += count
    }

    /// Notes that rows were dropped.
    mutating func keep(byteCount count: Int, _ budget: Budget) {
        budget.release(byteCount - count)
        byteCount = count
    }
}
