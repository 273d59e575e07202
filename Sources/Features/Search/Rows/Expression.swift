// The expressions of APPLY and FILTER. An absent operand gives null, and fails each comparison except for `!=`.

internal import ApusScatterGather
internal import Glibc

indirect enum Expression: Sendable {
    enum Operator: String, CaseIterable {
        case or = "||", and = "&&"
        case equal = "==", unequal = "!=", lessOrEqual = "<=", greaterOrEqual = ">=", less = "<", greater = ">"
        case plus = "+", minus = "-", times = "*", divided = "/", remainder = "%", power = "^"

        /// An operator with a higher level binds more tightly.
        var level: Int {
            switch self {
            case .or: 0
            case .and: 1
            case .equal, .unequal, .lessOrEqual, .greaterOrEqual, .less, .greater: 2
            case .plus, .minus: 3
            case .times, .divided, .remainder: 4
            case .power: 5
            }
        }
    }

    case constant(Value)
    case column(Int)
    case not(Expression)
    case operation(Expression, Operator, Expression)
    /// `case(condition, then, else)`, which evaluates only one branch.
    case choice(Expression, Expression, Expression)
    case call(ExpressionFunction, [Expression])

    func evaluate(_ row: Row, _ budget: Budget) throws -> Value {
        try budget.spend(5)
        switch self {
        case .constant(let value): return value
        case .column(let column): return row[column]
        case .not(let operand): return Value(try !operand.evaluate(row, budget).isTrue)
        case .choice(let condition, let one, let other):
            return try (condition.evaluate(row, budget).isTrue ? one : other).evaluate(row, budget)
        case .operation(let left, let operation, let right):
            let first = try left.evaluate(row, budget)
            if operation.level < 2, first.isTrue == (operation == .or) { return Value(first.isTrue) }
            return try operation.apply(first, try right.evaluate(row, budget))
        case .call(let function, let operands):
            let before = budget.heldByteCount
            defer { budget.release(budget.heldByteCount - before) }
            let values = try operands.map { operand in
                let value = try operand.evaluate(row, budget)
                if case .call = operand { try budget.hold(value.byteCount) }
                return value
            }
            // Each part of a split text is a value of its own.
            if function == .split { try budget.hold(values[0].byteCount > 64 << 10 ? 32 * values[0].byteCount : 0) }
            try budget.spend(values.reduce(40) { $0 + $1.byteCount })
            return try function.apply(values)
        }
    }
}

extension Expression.Operator {
    fileprivate func apply(_ left: Value, _ right: Value) throws -> Value {
        if level < 2 { return Value(right.isTrue) }
        if level == 2 { return Value(compare(left, right)) }
        guard !left.isAbsent, !right.isAbsent else { return .null }
        guard let one = left.number, let other = right.number else {
            throw SearchError("Invalid numeric value for the operator \(rawValue)")
        }
        return switch self {
        case .plus: .number(one + other)
        case .minus: .number(one - other)
        case .times: .number(one * other)
        case .divided: .number(one / other)
        case .remainder: .number(one.truncatingRemainder(dividingBy: other))
        default: .number(pow(one, other))
        }
    }

    /// A text is compared with a number as a number, if it is one.
    private func compare(_ left: Value, _ right: Value) -> Bool {
        guard !left.isAbsent, !right.isAbsent else {
            return left.isAbsent == right.isAbsent ? self == .equal : self == .unequal
        }
        var (left, right) = (left.plain, right.plain)
        if case .number = left, let number = right.number { right = .number(number) }
        if case .number = right, let number = left.number { left = .number(number) }
        let order = left.order(right)
        return switch self {
        case .equal: order == 0
        case .unequal: order != 0
        case .less: order < 0
        case .lessOrEqual: order <= 0
        case .greater: order > 0
        default: order >= 0
        }
    }
}

struct ExpressionParser {
    private var cursor: TextCursor

    private static let partLimit = 1000

    /// - Parameter column: gives the column of a property.
    static func parse(_ text: [UInt8], parameters: [[UInt8]: [UInt8]], column: ([UInt8]) throws -> Int) throws
        -> Expression
    {
        var parser = ExpressionParser(cursor: try TextCursor(text, parameters: parameters, partLimit: partLimit))
        let expression = try parser.expression(from: 0, column)
        parser.cursor.skipSpaces()
        guard parser.cursor.isAtEnd else { throw parser.cursor.syntaxError }
        return expression
    }

    /// Reads operands with the operators from a level on.
    private mutating func expression(from level: Int, _ column: ([UInt8]) throws -> Int) throws -> Expression {
        try cursor.descend()
        defer { cursor.ascend() }
        var left = try operand(column)
        while let operation = nextOperator(), operation.level >= level {
            cursor.offset += operation.rawValue.utf8.count
            left = .operation(
                left,
                operation,
                try expression(from: operation.level + (operation == .power ? 0 : 1), column)
            )
        }
        return left
    }

    private mutating func nextOperator() -> Expression.Operator? {
        cursor.skipSpaces()
        return Expression.Operator.allCases.first { $0.rawValue.utf8.enumerated().allSatisfy { cursor[$0] == $1 } }
    }

    private mutating func operand(_ column: ([UInt8]) throws -> Int) throws -> Expression {
        try cursor.countPart()
        let tightest = Expression.Operator.power.level + 1
        if cursor.take("!") { return .not(try expression(from: tightest, column)) }
        if cursor.take("-") {
            return .operation(.constant(.number(-1)), .times, try expression(from: tightest, column))
        }
        if cursor.take("+") { return try expression(from: tightest, column) }
        if cursor.take("@") {
            let name = cursor.word()
            guard !name.isEmpty else { throw cursor.syntaxError }
            return .column(try column(name))
        }
        if cursor.take("$") { return .constant(.text(try cursor.parameter())) }
        if cursor.next == "\"" || cursor.next == "'" { return .constant(.text(try cursor.quoted())) }
        guard cursor.take("(") else { return try cursor[0].isDigit || cursor.next == "." ? number() : named(column) }
        let inner = try expression(from: 0, column)
        try cursor.expect(")")
        return inner
    }

    private mutating func number() throws -> Expression {
        var last: UInt8 = 0
        let word = cursor.read { byte in
            defer { last = byte }
            let isSign = byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+")
            return byte.isInWord || byte == UInt8(ascii: ".") || isSign && last | 0x20 == UInt8(ascii: "e")
        }
        guard let number = word.number else { throw cursor.syntaxError }
        return .constant(.number(number))
    }

    private mutating func named(_ column: ([UInt8]) throws -> Int) throws -> Expression {
        let word = cursor.word()
        let name = word.keyword.lowercased()
        guard cursor.take("(") else {
            guard name == "null" || name == "inf" else { throw cursor.failure("unknown symbol '\(word.shown)'") }
            return .constant(name == "inf" ? .number(.infinity) : .null)
        }
        var operands: [Expression] = []
        while !cursor.take(")") {
            if !operands.isEmpty { try cursor.expect(",") }
            operands.append(try expression(from: 0, column))
        }
        if name == "case", operands.count == 3 { return .choice(operands[0], operands[1], operands[2]) }
        guard let function = ExpressionFunction(rawValue: name) else {
            throw SearchError.unsupported("The function '\(word.shown)'")
        }
        guard function.arity.contains(operands.count) else {
            throw SearchError("Function '\(name)' has another number of arguments")
        }
        return .call(function, operands)
    }
}
