// Parses the expression of a filter. From the weakest to the strongest, the operators bind in this order:
//
//     or ||      and &&      == != < <= > >= in      + -      * / %      **      not !

internal import ApusProtocol

enum FilterError: Error, Equatable {
    /// The offset is that of an unknown character, or 0 if known words are in a wrong order.
    case syntax(offset: Int)
    case tooDeep
}

struct FilterParser {
    private var cursor: JSONScanner
    private let text: Bytes
    private var steps: [AttributeFilter.Step] = []
    private var depth = 0

    /// Limits the recursion of the parser.
    static let greatestDepth = 128

    /// Longer spellings come before their prefixes.
    private static let operators: [(spelling: [UInt8], operation: AttributeFilter.Operator, strength: Int)] =
        ([
            ("or", .or, 0), ("||", .or, 0), ("and", .and, 1), ("&&", .and, 1), ("==", .equal, 2), ("!=", .unequal, 2),
            ("<=", .lessOrEqual, 2), ("<", .less, 2), (">=", .greaterOrEqual, 2), (">", .greater, 2), ("in", .isIn, 2),
            ("+", .plus, 3), ("-", .minus, 3), ("**", .power, 5), ("*", .times, 4), ("/", .divided, 4),
            ("%", .remainder, 4),
        ] as [(String, AttributeFilter.Operator, Int)]).map { (Array($0.utf8), $1, $2) }
    private static let not = Array("not".utf8)

    static func steps(of text: Bytes) throws(FilterError) -> [AttributeFilter.Step] {
        var parser = FilterParser(cursor: JSONScanner(forFilter: text), text: text)
        try parser.expression(from: 0)
        guard parser.cursor.peek() == nil else { throw parser.failure }
        return parser.steps
    }

    /// Parses operands and the operators that have at least this strength.
    private mutating func expression(from least: Int) throws(FilterError) {
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.greatestDepth else { throw .tooDeep }
        try operand()
        while cursor.peek() != nil, let next = Self.operators.first(where: { isNext($0.spelling) }),
            next.strength >= least
        {
            cursor.offset += next.spelling.count
            try expression(from: next.operation == .power ? next.strength : next.strength + 1)
            steps.append(.binary(next.operation))
        }
    }

    private mutating func operand() throws(FilterError) {
        guard cursor.peek() != nil else { throw .syntax(offset: 0) }
        if isNext(Self.not) || cursor.peek() == UInt8(ascii: "!") {
            cursor.offset += isNext(Self.not) ? Self.not.count : 1
            try expression(from: .max)
            steps.append(.not)
        } else if cursor.take("(") {
            try expression(from: 0)
            guard cursor.take(")") else { throw failure }
        } else if cursor.take(".") {
            let name = cursor.take { $0.isLetter || $0.isDigit || $0 == UInt8(ascii: "_") || $0 == UInt8(ascii: "-") }
            steps.append(.member(name))
        } else {
            guard let value = cursor.value() else { throw .syntax(offset: 0) }
            if case .list(let source) = value { try checkList(source, at: cursor.offset - source.count) }
            steps.append(.constant(value))
        }
    }

    /// A list has only numbers and strings, and may end with a comma.
    private func checkList(_ source: Bytes, at offset: Int) throws(FilterError) {
        var list = JSONScanner(forFilter: source)
        _ = list.take("[")
        while !list.take("]") {
            let start = offset + list.offset
            guard list.peek() != UInt8(ascii: "["), list.value() != nil else { throw .syntax(offset: start) }
            guard list.take(",") || list.peek() == UInt8(ascii: "]") else {
                throw .syntax(offset: offset + list.offset)
            }
        }
    }

    /// Whether the text continues with `spelling`. A word must not be the beginning of a longer one.
    private func isNext(_ spelling: [UInt8]) -> Bool {
        let end = cursor.offset + spelling.count
        guard end <= text.count, spelling.indices.allSatisfy({ text[cursor.offset + $0] == spelling[$0] }) else {
            return false
        }
        return !spelling[0].isLetter || end == text.count || !text[end].isLetter
    }

    /// The error for what follows where an operator was expected.
    private var failure: FilterError {
        let isUnknown = cursor.offset < text.count && "=&|".utf8.contains(text[cursor.offset])
        return .syntax(offset: isUnknown ? cursor.offset + 1 : 0)
    }
}

extension UInt8 {
    var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }
    var isLetter: Bool { (self | 0x20) &- UInt8(ascii: "a") < 26 }
}
