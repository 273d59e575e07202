// Where the values of the columns of a row come from.

enum Source {
    case key
    case score
    /// EXPLAINSCORE.
    case explanation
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

    var isStored: Bool { if case .stored = self { true } else { false } }
}

/// The sources of some columns. Most queries have one or two, for which a list is faster than a dictionary.
struct Sources {
    private(set) var all: [(column: Int, source: Source)] = []

    var isEmpty: Bool { all.isEmpty }
    /// One more than the last column.
    var width: Int { all.reduce(0) { max($0, $1.column + 1) } }

    subscript(column: Int) -> Source? { all.first { $0.column == column }?.source }

    /// - Parameter column: has no source yet.
    mutating func add(_ source: Source, for column: Int) { all.append((column, source)) }

    func filter(_ keeps: ((column: Int, source: Source)) -> Bool) -> [(column: Int, source: Source)] {
        all.filter(keeps)
    }
}
