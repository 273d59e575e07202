// Reads the condition of a filter, and checks its types (RFC 9535, sections 2.3.5 and 2.4).

internal import ApusProtocol

extension PathParser {
    /// A part of a condition, before its place decides whether it must be a test or a value.
    private enum Term {
        case query(PathQuery)
        case operand(Operand)
        case condition(FilterCondition)
    }

    private static var greatestNesting: Int { 32 }
    /// The longer signs come first.
    private static let comparisons: [(sign: String, comparison: FilterCondition.Comparison)] = [
        ("==", .equal), ("!=", .unequal), ("<=", .lessOrEqual), (">=", .greaterOrEqual), ("<", .less), (">", .greater),
    ]

    mutating func readCondition() throws(JSONError) -> FilterCondition {
        try enter()
        defer { nesting -= 1 }
        var alternatives: [FilterCondition] = []
        repeat {
            var parts: [FilterCondition] = []
            repeat { parts.append(try readBasicCondition()) } while take("&&")
            alternatives.append(parts.count == 1 ? parts[0] : .all(parts))
        } while take("||")
        return alternatives.count == 1 ? alternatives[0] : .any(alternatives)
    }

    private mutating func enter() throws(JSONError) {
        nesting += 1
        guard nesting <= (isForeign ? 4 : 1) * Self.greatestNesting else {
            throw failure("nested more than 32 levels deep")
        }
    }

    private mutating func readBasicCondition() throws(JSONError) -> FilterCondition {
        let isNegated = take("!")
        if take("(") {
            let condition = try readCondition()
            guard take(")") else { throw failure("expected )") }
            return isNegated ? .not(condition) : condition
        }
        let term = try readTerm()
        if isNegated { return .not(try test(term)) }
        if take("=~") { return .matches(try operand(term), pattern: try readOperand(), .operator) }
        for (sign, comparison) in Self.comparisons where take(sign) {
            return .compare(try operand(term), comparison, try readOperand())
        }
        return try test(term)
    }

    private func test(_ term: Term) throws(JSONError) -> FilterCondition {
        switch term {
        case .query(let query): .exists(query)
        case .condition(let condition): condition
        case .operand(.literal) where isForeign: .all([])
        case .operand: throw failure("expected a comparison")
        }
    }

    private func operand(_ term: Term) throws(JSONError) -> Operand {
        switch term {
        case .query(let query) where query.isSingular: .value(query)
        case .operand(let operand): operand
        case .query(let query) where isForeign: .list(query)
        case .query: throw failure("expected a path that selects at most one value")
        case .condition: throw failure("the result of this function cannot be compared")
        }
    }

    private mutating func readOperand() throws(JSONError) -> Operand { try operand(try readTerm()) }

    private mutating func readQuery() throws(JSONError) -> PathQuery {
        guard case .query(let query) = try readTerm() else { throw failure("expected a path") }
        return query
    }

    private mutating func readTerm() throws(JSONError) -> Term {
        skipSpace()
        switch next {
        case "@", "$":
            var query = PathQuery(isRelative: next == "@")
            offset += 1
            if isForeign { readUndottedSegment(into: &query) }
            try readSegments(into: &query)
            return .query(query)
        case "\"", "'": return .operand(.literal(Piece(text: [.quote] + (try readQuoted()) + [.quote])))
        default:
            let start = offset
            while isInWord { offset += 1 }
            let word = text[start..<offset]
            if next == "(" { return try readCall(of: word.text) }
            guard let literal = try? JSONParser.read(word, greatestDepth: 0) else {
                throw .invalidPath("expected a value, a path or a function", offset: start)
            }
            return .operand(.literal(literal.value))
        }
    }

    /// Whether the next byte can belong to a number, a literal or the name of a function.
    private var isInWord: Bool {
        switch next {
        case "a"..."z", "0"..."9", "E", "_", ".", "+", "-": true
        default: false
        }
    }

    private mutating func readCall(of function: String) throws(JSONError) -> Term {
        try enter()
        defer { nesting -= 1 }
        offset += 1
        let term: Term
        switch function {
        case "length": term = .operand(.length(try readOperand()))
        case "count": term = .operand(.count(try readQuery()))
        case "value": term = .operand(.value(try readQuery()))
        case "match", "search":
            let subject = try readOperand()
            guard take(",") else { throw failure("expected ,") }
            term = .condition(.matches(subject, pattern: try readOperand(), function == "match" ? .match : .search))
        default: throw failure("unknown function")
        }
        guard take(")") else { throw failure("expected )") }
        return term
    }
}
