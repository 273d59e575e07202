// A parsed query: a tree of conditions, and the vectors that it compares with.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct Query {
    var root: Condition
    /// The KNN and the VECTOR_RANGE clauses. Each gives its documents a distance.
    var vectorClauses: [VectorClause] = []

    /// The KNN, which keeps the nearest of the documents that `root` matches.
    var nearest: (vectorClause: Int, count: Int)? {
        guard case .nearest(let count) = vectorClauses.last?.reach else { return nil }
        return (vectorClauses.count - 1, count)
    }
}

indirect enum Condition {
    case everything
    case nothing
    case terms(Terms)
    case numbers(field: Int, ClosedRange<Double>)
    case circle(field: Int, center: GeoPosition, metres: Double)
    case shape(ShapeQuery)
    case vectors(vectorClause: Int)
    case all([Condition], Proximity?)
    case any([Condition])
    case not(Condition)
    /// Matches every document, and raises the score of those that match its condition.
    case optional(Condition)
    case weighted(Condition, Double)

    /// Visits the words that a document can match, and so not the negated ones.
    func forEachWord(_ body: (Terms) -> Void) {
        switch self {
        case .terms(let terms): if terms.areWords { body(terms) }
        case .all(let parts, _), .any(let parts): for part in parts { part.forEachWord(body) }
        case .optional(let part), .weighted(let part, _): part.forEachWord(body)
        case .everything, .nothing, .numbers, .circle, .shape, .vectors, .not: break
        }
    }

    var hasWords: Bool {
        var hasWords = false
        forEachWord { _ in hasWords = true }
        return hasWords
    }
}

/// Matches the documents with any of some terms.
struct Terms {
    var exact: [(term: [UInt8], fields: FieldMask)] = []
    var patterns: [(pattern: Pattern, fields: FieldMask)] = []
    /// Whether the terms are words of text, which have positions and count for the score.
    let areWords: Bool
}

/// How near to each other the words of a condition must be.
struct Proximity {
    /// The number of other words between the first and the last; nil for any.
    var slop: Int?
    var isOrdered = false

    static let phrase = Proximity(slop: 0, isOrdered: true)
}

struct VectorClause {
    enum Reach {
        case nearest(Int)
        case radius(Double)
    }

    let field: Int
    let vector: [Double]
    let reach: Reach
    /// EF_RUNTIME, if the query has it.
    var efRuntime: Int?
    /// The name of the distance in the results.
    var name: [UInt8]?
}

extension VectorClause {
    /// - Parameter blob: the vector as a client sends it.
    init(field name: [UInt8], blob: [UInt8], reach: Reach, _ schema: Schema) throws {
        guard let field = schema.number(ofField: name), let settings = schema.fields[field].vector else {
            throw SearchError("Expected a VECTOR field, but found `\(name.shown)`")
        }
        guard let vector = blob.withBytes(settings.vector(of:)) else {
            throw SearchError(
                "Error parsing vector similarity query: query vector blob size (\(blob.count)) does not match index's "
                    + "expected size (\(settings.byteCount))."
            )
        }
        if case .radius(let radius) = reach, radius < 0 {
            throw SearchError("The radius of a range must not be negative")
        }
        self.init(field: field, vector: vector, reach: reach)
    }

    /// The hints for Redis's choice of a method have no effect, because no method here needs them.
    mutating func set(_ option: String, to value: [UInt8]) throws {
        switch option {
        case "AS", "YIELD_DISTANCE_AS": name = value
        case "EF_RUNTIME", "SEARCH_WINDOW_SIZE":
            efRuntime = try value.integer(for: option, in: VectorSettings.parameterRange)
        case "EPSILON", "BATCH_SIZE", "SHARD_K_RATIO", "SEARCH_BUFFER_CAPACITY": _ = try value.number(for: option)
        case "USE_SEARCH_HISTORY" where ["ON", "OFF", "AUTO", "DEFAULT"].contains(value.keyword): break
        case "HYBRID_POLICY" where value.isWord("ADHOC_BF") || value.isWord("BATCHES"): break
        default: throw SearchError.unsupported("The option \(option) \(value.shown) of a vector query")
        }
    }
}
