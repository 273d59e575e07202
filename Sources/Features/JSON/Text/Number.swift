// The numbers of documents: their text, their order and their arithmetic. Integers and other numbers stay apart.

internal import ApusProtocol
internal import Glibc

enum Number {
    case integer(Int64)
    /// Finite. An integer above `Int64.max` keeps its text in a document, but counts as this case.
    case double(Double)

    enum Operation { case add, multiply, power }

    init(canonical text: Bytes) {
        self = parseInteger(text).map(Self.integer) ?? .double(parseDouble(text, isSaturating: true) ?? 0)
    }

    var double: Double {
        switch self {
        case .integer(let integer): Double(integer)
        case .double(let double): double
        }
    }

    func isLess(than other: Number) -> Bool {
        if case (.integer(let one), .integer(let other)) = (self, other) { return one < other }
        return double < other.double
    }

    func applying(_ operation: Operation, _ operand: Number) throws(JSONError) -> Number {
        if case (.integer(let one), .integer(let other)) = (self, operand), operation != .power || other >= 0 {
            let (result, overflows) =
                switch operation {
                case .add: one.addingReportingOverflow(other)
                case .multiply: one.multipliedReportingOverflow(by: other)
                case .power: Self.power(one, other)
                }
            guard !overflows else { throw .text("ERR numeric overflow") }
            return .integer(result)
        }
        let result =
            switch operation {
            case .add: double + operand.double
            case .multiply: double * operand.double
            case .power: pow(double, operand.double)
            }
        guard result.isFinite else { throw .text("ERR result is not a number") }
        return .double(result)
    }

    private static func power(_ base: Int64, _ exponent: Int64) -> (partialValue: Int64, overflow: Bool) {
        // Any base but 0, 1 and −1 overflows within 64 steps. For those three, only the parity matters.
        var result: (partialValue: Int64, overflow: Bool) = (1, false)
        for _ in 0..<min(exponent, 64 + exponent % 2) where !result.overflow {
            result = result.partialValue.multipliedReportingOverflow(by: base)
        }
        return result
    }
}

extension [UInt8] {
    mutating func append(number: Number) {
        switch number {
        case .integer(let integer): withIntegerText(integer) { append($0) }
        case .double(let double): append(double: double)
        }
    }

    /// Appends the fewest digits that read back as `double`. Like Redis, it uses an exponent below 10⁻⁵ and from 10¹⁶.
    private mutating func append(double: Double) {
        let text = double.description.utf8
        guard let mark = text.firstIndex(of: UInt8(ascii: "e")) else { return append(contentsOf: text) }
        let exponent = Int(Substring(text[text.index(after: mark)...])) ?? 0
        guard (-5..<16).contains(exponent) else { return self += text[...mark] + Array(String(exponent).utf8) }
        let digits = text[..<mark].filter(\.isDecimalDigit)
        if double < 0 { append(.minus) }
        if exponent < 0 {
            self += [.zero, .dot] + Array(repeating: .zero, count: -exponent - 1) + digits
        } else {
            let padded = digits + Array(repeating: .zero, count: Swift.max(0, exponent + 2 - digits.count))
            self += padded[...exponent] + [.dot] + padded[(exponent + 1)...]
        }
    }
}
