// The documents of a snapshot that match a query, with their scores and distances.

internal import ApusProtocol

/// A query with all that decides which documents it gives.
struct Subquery {
    enum Order {
        case score
        case number(field: Int, isAscending: Bool)
        case distance(vectorClause: Int)
    }

    var query: Query
    let options: QueryOptions
    var needsScores = false
    /// INKEYS.
    var keys: [[UInt8]]?
    var payload: [UInt8]?
    /// Set if only the first documents in an order are needed.
    var cut: (order: Order, count: Int)?

    var needsStatistics: Bool { needsScores && options.scorer.usesStatistics && query.root.hasWords }

    func clauses(in snapshot: IndexSnapshot, _ budget: Budget) throws -> [Clause] {
        try snapshot.portions.map {
            try Clause(
                query.root,
                Clause.Setting(portion: $0, expansionLimit: options.settings.expansionLimit, budget: budget)
            )
        }
    }

    func statistics(of clauses: [Clause], in snapshot: IndexSnapshot, _ budget: Budget) throws -> Statistics {
        try zip(clauses, snapshot.portions).reduce(into: Statistics()) { try $0.add($1.0, of: $1.1, budget) }
    }
}

/// Thread: that of its query.
final class Selection {
    struct Hit {
        let address: Address
        let score: Double
    }

    let snapshot: IndexSnapshot
    /// For each portion; empty if nothing can match.
    private(set) var matches: [DocumentSet] = []
    /// For each portion; empty if no scores are needed.
    private var scorings: [Scoring] = []
    /// For each vector clause of the query.
    private(set) var distances: [[Address: Double]] = []
    private(set) var count = 0

    /// - Parameter statistics: those of the cluster; nil if the snapshot has all documents.
    init(_ subquery: Subquery, in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws {
        let budget = context.budget
        self.snapshot = snapshot
        let (clauses, keepsMatches) = (
            try subquery.clauses(in: snapshot, budget), subquery.needsScores && subquery.options.scorer.usesWords
        )
        guard clauses.contains(where: { $0.estimate > 0 }) else { return }
        let candidates = try snapshot.portions.map { try Self.documents(of: $0, withKeys: subquery.keys, budget) }
        let ranges = try subquery.query.vectorClauses.dropLast(subquery.query.nearest == nil ? 0 : 1).map {
            try search($0, among: candidates, context)
        }
        for (place, clause) in clauses.enumerated() {
            let count = min(snapshot.portions[place].count, subquery.keys?.count ?? .max)
            matches.append(
                try clause.match(candidates[place], count: count, keepsMatches: keepsMatches) { ranges[$0][place] }
            )
        }
        if let (vectorClause, _) = subquery.query.nearest {
            let nearest = try search(subquery.query.vectorClauses[vectorClause], among: matches, context)
            matches = zip(matches, nearest).map { $1.reduce(into: $0.emptied) { $0.insert($1) } }
        }
        let counts = matches.map(\.count)
        count = counts.reduce(0, +)
        guard subquery.needsScores, count > 0 else { return }
        let statistics =
            try statistics
            ?? (subquery.needsStatistics ? subquery.statistics(of: clauses, in: snapshot, budget) : Statistics())
        scorings = clauses.indices.map { place in
            Scoring(
                scorer: subquery.options.scorer,
                statistics: statistics,
                segment: snapshot.portions[place].segment,
                root: clauses[place],
                matches: matches[place],
                count: counts[place],
                defaultScore: snapshot.schema.definition.score,
                payload: subquery.payload,
                budget: budget
            )
        }
    }

    private static func documents(of portion: Portion, withKeys keys: [[UInt8]]?, _ budget: Budget) throws
        -> DocumentSet
    {
        guard let keys else { return portion.documents }
        try budget.spend(20 * keys.count)
        return keys.reduce(into: portion.documents.emptied) { found, key in
            if let document = key.withBytes({ portion.find($0, hash: StringIndex.hash(of: $0)) }) {
                found.insert(document)
            }
        }
    }

    /// Notes the distances of the next vector clause, and returns its documents for each portion.
    private func search(_ vectorClause: VectorClause, among candidates: [DocumentSet], _ context: Context)
        throws -> [[Int]]
    {
        let found = try VectorSearch(vectorClause, among: candidates, in: snapshot, context).run()
        try context.budget.spend(20 * found.count)
        try context.budget.hold(64 * found.count)
        distances.append(Dictionary(found.lazy.map { ($0.address, $0.distance) }) { $1 })
        return found.reduce(into: Array(repeating: [], count: candidates.count)) {
            $0[$1.address.portion].append($1.address.document)
        }
    }

    func explanation(of hit: Hit) throws -> Value? {
        try scorings.dropFirst(hit.address.portion).first?.explanation(of: hit.address.document, score: hit.score)
    }

    /// Visits the hits in the order in which their documents were written.
    @inline(__always)
    func forEach(_ body: (Hit) throws -> Void) throws { for place in matches.indices { try forEach(in: place, body) } }

    @inline(__always)
    private func forEach(in place: Int, _ body: (Hit) throws -> Void) throws {
        let scores = scorings.isEmpty ? [] : try scorings[place].scores()
        var rank = 0
        try matches[place].forEach { document in
            try body(Hit(address: Address(place, document), score: scores.isEmpty ? 0 : scores[rank]))
            rank &+= 1
        }
    }

    /// Returns the first hits in an order. Those with equal ranks are ordered by their keys.
    func best(_ limit: Int, by order: Subquery.Order, _ budget: Budget) throws -> [Hit] {
        guard limit > 0, count > 0 else { return [] }
        try budget.spend(3 * count + 60 * min(count, limit))
        try budget.hold(64 * min(count, limit))
        var topDocs = TopDocs(limit: limit)
        for place in matches.indices {
            let segment = snapshot.portions[place].segment
            @inline(__always)
            func offerAll(_ rank: (Hit) -> Double) throws {
                try forEach(in: place) { topDocs.offer($0, rank: rank($0), in: segment) }
            }
            switch order {
            case .score:
                guard !scorings.isEmpty, var ranker = Ranker(scorings[place], portion: place) else {
                    try offerAll { -$0.score }
                    continue
                }
                try ranker.offerBest(to: &topDocs)
            case .distance(let vectorClause):
                let distances = distances[vectorClause]
                try offerAll { distances[$0.address] ?? .infinity }
            case .number(let field, let isAscending):
                let column = segment.columns.numbers[field]
                // A document without the field comes last, also after an infinite number.
                try offerAll { hit in
                    column[hit.address.document].map { min(isAscending ? $0 : -$0, .greatestFiniteMagnitude) }
                        ?? .infinity
                }
            }
        }
        return withExtendedLifetime(snapshot) { topDocs.hits }
    }
}
