// Joins the best documents by text and by vector into one ranking, for FT.HYBRID.

internal import ApusVectorSets

struct Fusion {
    enum Method {
        /// Reciprocal rank fusion: each list adds 1 / (constant + rank).
        case ranks(constant: Double)
        case linear(text: Double, vector: Double)
    }

    /// The columns of its rows.
    enum Column {
        static let textScore = 0
        static let vectorScore = 1
        static let combined = 2
        static let count = 3
    }

    var method = Method.ranks(constant: 60)
    /// The length of each list.
    var window = 20
    var vectorCount = 10
    var metric = VectorMeasure.Metric.cosine
    var normalizesText = false

    /// - Parameter vectors: have their distances in the column `vectorScore`.
    /// - Returns: the rows, the best first.
    func fuse(text: [Row], vectors: [Row], _ budget: Budget) throws -> [Row] {
        var (text, vectors) = (text, vectors)
        try PipelineStep.sort([.init(column: Column.textScore, isAscending: false)], limit: window).run(
            on: &text,
            budget
        )
        try PipelineStep.sort([.init(column: Column.vectorScore, isAscending: true)], limit: min(window, vectorCount))
            .run(
                on: &vectors,
                budget
            )
        let greatest = normalizesText ? text.first?[Column.textScore].number ?? 0 : 0
        var (rows, places) = ([Row](), [[UInt8]: Int]())
        func add(_ row: Row, rank: Int, score: Double, column: Int) {
            let place = places[row.key] ?? rows.count
            if place == rows.count {
                rows.append(row)
                places[row.key] = place
                rows[place][Column.textScore] = .missing
                rows[place][Column.vectorScore] = .missing
            }
            let share =
                switch method {
                case .ranks(let constant): 1 / (constant + Double(rank + 1))
                case .linear(let text, let vector): score * (column == Column.textScore ? text : vector)
                }
            rows[place][column] = .number(score)
            rows[place][Column.combined] = .number((rows[place][Column.combined].number ?? 0) + share)
        }
        for (rank, row) in text.enumerated() {
            add(
                row,
                rank: rank,
                score: (row[Column.textScore].number ?? 0) / (greatest > 0 ? greatest : 1),
                column: Column.textScore
            )
        }
        for (rank, row) in vectors.enumerated() {
            let distance = row[Column.vectorScore].number ?? .infinity
            add(
                row,
                rank: rank,
                score: metric == .squared ? 1 / (1 + distance) : 1 - distance / 2,
                column: Column.vectorScore
            )
        }
        try PipelineStep.sort([.init(column: Column.combined, isAscending: false)], limit: nil).run(on: &rows, budget)
        return rows
    }
}
