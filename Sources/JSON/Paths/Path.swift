// The two kinds of path, as trees. The terms are those of RFC 9535.

internal import ApusProtocol

struct Path {
    /// As the client wrote it. Lent from the command's arguments.
    let text: Bytes
    /// A legacy path does not begin with `$`. It gives one reply, and an error if nothing fits.
    let isLegacy: Bool
    let query: Query

    var isRoot: Bool { query.isRoot }

    /// The path of a command that names none.
    static var legacyRoot: Path {
        let dot: StaticString = "."
        return unsafe Path(text: Bytes(base: dot.utf8Start, count: 1), isLegacy: true, query: Query())
    }

    func noMatch(wanted: Kind? = nil) -> JSONError {
        let prefix = !isLegacy ? "" : text[0] == .dot ? "$" : "$."
        return .noMatch(path: isRoot ? Array("$".utf8) : prefix.utf8 + text.array, wanted: wanted)
    }
}

struct Query {
    /// Whether the query begins at the value that a filter tests, and not at the root.
    var isRelative = false
    /// The first segments, as far as each selects at most one value. Most paths have no others.
    private(set) var steps: [Step] = []
    private(set) var segments: [Segment] = []

    var isSingular: Bool { segments.isEmpty }
    var isRoot: Bool { steps.isEmpty && isSingular }

    init(isRelative: Bool = false) { self.isRelative = isRelative }

    mutating func append(_ step: Step) {
        guard isSingular else { return segments.append(Segment(selectors: [.child(step)], isDescendant: false)) }
        if steps.isEmpty { steps.reserveCapacity(4) }
        steps.append(step)
    }

    mutating func append(_ segment: Segment) {
        guard !segment.isDescendant, segment.selectors.count == 1, case .child(let step) = segment.selectors[0] else {
            return segments.append(segment)
        }
        append(step)
    }
}

struct Segment {
    let selectors: [Selector]
    /// Whether the selectors also apply to all values inside, as after `..`.
    let isDescendant: Bool
}

enum Selector {
    case child(Step)
    case wildcard
    case slice(start: Int?, end: Int?, step: Int)
    case filter(Condition)
}

indirect enum Condition {
    enum Comparison { case equal, unequal, less, lessOrEqual, greater, greaterOrEqual }
    /// The functions `match` and `search`, and the operator `=~` of Redis.
    enum PatternUse { case match, search, `operator` }

    case any([Condition])
    case all([Condition])
    case not(Condition)
    case exists(Query)
    case compare(Operand, Comparison, Operand)
    case matches(Operand, pattern: Operand, PatternUse)
}

/// Evaluates to one value, or to nothing.
indirect enum Operand {
    case literal(Piece)
    /// The only value that the query selects.
    case value(Query)
    case length(Operand)
    case count(Query)
}
