// The FILTER of VSIM: an expression on the attributes of an element, such as `.year > 1980 and "drama" in .genres`.

internal import ApusProtocol
internal import Glibc

/// Memory: refers to the text of the expression, which must outlive it.
struct AttributeFilter {
    enum Operator {
        case or, and, equal, unequal, less, lessOrEqual, greater, greaterOrEqual, isIn
        case plus, minus, times, divided, remainder, power
    }

    enum Step {
        case constant(FilterValue)
        case member(Bytes)
        case not
        case binary(Operator)
    }

    /// The expression in postfix order.
    private let steps: [Step]
    private var stack: [FilterValue] = []
    /// The work of one test, in the units of `Call.prepareToVisit`.
    let work: Int

    init(_ text: Bytes) throws(FilterError) {
        (steps, work) = (try FilterParser.steps(of: text), 2 + text.count / 16)
    }

    /// An element does not match if it lacks any member that the expression names, even under `or` and `not`.
    mutating func matches(_ attributes: Bytes?) -> Bool {
        stack.removeAll(keepingCapacity: true)
        for step in steps {
            switch step {
            case .constant(let value): stack.append(value)
            case .member(let name):
                guard var cursor = attributes.map(JSONScanner.init(forFilter:)), let value = cursor.member(name) else {
                    return false
                }
                stack.append(value)
            case .not: stack.append(FilterValue(!stack.removeLast().isTrue))
            case .binary(let operation):
                let right = stack.removeLast()
                stack.append(Self.apply(operation, stack.removeLast(), right))
            }
        }
        return attributes != nil && stack[0].isTrue
    }

    private static func apply(_ operation: Operator, _ left: FilterValue, _ right: FilterValue) -> FilterValue {
        switch operation {
        case .or: FilterValue(left.isTrue || right.isTrue)
        case .and: FilterValue(left.isTrue && right.isTrue)
        case .equal: FilterValue(left.equals(right))
        case .unequal: FilterValue(!left.equals(right))
        case .less: FilterValue(left.number < right.number)
        case .lessOrEqual: FilterValue(left.number <= right.number)
        case .greater: FilterValue(left.number > right.number)
        case .greaterOrEqual: FilterValue(left.number >= right.number)
        case .isIn: FilterValue(left.isIn(right))
        case .plus: .number(left.number + right.number)
        case .minus: .number(left.number - right.number)
        case .times: .number(left.number * right.number)
        case .divided: .number(left.number / right.number)
        case .remainder: .number(left.number.truncatingRemainder(dividingBy: right.number))
        case .power: .number(pow(left.number, right.number))
        }
    }
}
