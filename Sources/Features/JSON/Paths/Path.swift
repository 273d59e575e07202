// The two kinds of path, as trees. The terms are those of RFC 9535.

internal import ApusKeyspace
internal import ApusProtocol

struct Path {
    /// As the client wrote it. Lent from the command's arguments.
    let text: Bytes
    /// A legacy path does not begin with `$`. It gives one reply, and an error if nothing fits.
    let isLegacy: Bool
    let query: PathQuery

    var isRoot: Bool { query.isRoot }

    /// The path of a command that names none.
    static var legacyRoot: Path {
        let dot: StaticString = "."
        return unsafe Path(text: Bytes(base: dot.utf8Start, count: 1), isLegacy: true, query: PathQuery())
    }

    func noMatch(wanted: JSONType? = nil) -> JSONError {
        let prefix = !isLegacy ? "" : text[0] == .dot ? "$" : "$."
        return .noMatch(path: isRoot ? Array("$".utf8) : prefix.utf8 + text.array, wanted: wanted)
    }
}

struct PathQuery {
    /// Whether the query begins at the value that a filter tests, and not at the root.
    var isRelative = false
    /// Whether only Redis accepts the path.
    var isForeign = false
    /// The first segments, as far as each selects at most one value. Most paths have no others.
    private(set) var steps: [PathStep] = []
    private(set) var segments: [PathSegment] = []

    var isSingular: Bool { segments.isEmpty }
    var isRoot: Bool { steps.isEmpty && isSingular }

    /// The innermost member that contains all that the query selects, as far as its names tell.
    var member: MemberPath {
        var names = MemberPath()
        for step in steps {
            guard case .name(let name) = step else { break }
            names.append(name)
        }
        return names
    }

    init(isRelative: Bool = false) { self.isRelative = isRelative }

    mutating func append(_ step: PathStep) {
        guard isSingular else { return segments.append(PathSegment(selectors: [.child(step)], isDescendant: false)) }
        if steps.isEmpty { steps.reserveCapacity(4) }
        steps.append(step)
    }

    mutating func append(_ segment: PathSegment) {
        guard !segment.isDescendant, segment.selectors.count == 1, case .child(let step) = segment.selectors[0] else {
            return segments.append(segment)
        }
        append(step)
    }
}

struct PathSegment {
    let selectors: [PathSelector]
    /// Whether the selectors also apply to all values inside, as after `..`.
    let isDescendant: Bool
}

enum PathSelector {
    case child(PathStep)
    case wildcard
    case slice(start: Int?, end: Int?, step: Int)
    case filter(FilterCondition)
}

indirect enum FilterCondition {
    enum Comparison { case equal, unequal, less, lessOrEqual, greater, greaterOrEqual }
    /// The functions `match` and `search`, and the operator `=~` of Redis.
    enum PatternUse { case match, search, `operator` }

    case any([FilterCondition])
    case all([FilterCondition])
    case not(FilterCondition)
    case exists(PathQuery)
    case compare(Operand, Comparison, Operand)
    case matches(Operand, pattern: Operand, PatternUse)
}

/// Evaluates to one value, or to nothing.
indirect enum Operand {
    case literal(Piece)
    /// The only value that the query selects.
    case value(PathQuery)
    case length(Operand)
    case count(PathQuery)
    /// All values that the query selects. In Redis, a comparison holds if it holds for one of them.
    case list(PathQuery)

    var isList: Bool { if case .list = self { true } else { false } }
}
