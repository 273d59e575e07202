// AROP, which reduces the values in a range of an array to one.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension ArrayCommands {
    static let aggregate = Command(
        "arop",
        "Sums, compares, combines or counts the values in a range of an array.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .array,
        since: "8.8.0",
        complexity: "O(N) where N is the number of values in the range",
        syntax: """
            <key:key> <start:integer> <end:integer>
            operation(SUM | MIN | MAX | AND | OR | XOR | match{match="MATCH" <value>} | USED)
            """
    ) { call throws(CommandError) in
        let range = try call.range(2)
        guard let operation = Operation.allCases.first(where: { call.arguments[4].isWord($0.rawValue) }) else {
            throw .text("ERR unknown operation")
        }
        guard call.arguments.count == (operation == .match ? 6 : 5) else {
            throw operation == .match ? .text("ERR MATCH requires a value argument") : .wrongArity
        }
        let array = try call.array() ?? SparseArray()
        try call.prepareToVisit(min(range.count, array.count) / 4)
        switch operation {
        case .used: call.reply.integer(array.count(in: range) { _ in true })
        case .match:
            let wanted = call.arguments[5]
            call.reply.integer(array.count(in: range) { $0.count == wanted.count && $0.order(wanted) == 0 })
        case .and: call.reply.write(array.combineBits(in: range, &))
        case .or: call.reply.write(array.combineBits(in: range, |))
        case .xor: call.reply.write(array.combineBits(in: range, ^))
        case .sum: call.reply.write(array.reduce(range, { $0.addingReportingOverflow($1) }, +))
        case .min: call.reply.write(array.reduce(range, { (min($0, $1), false) }, { $1 < $0 ? $1 : $0 }))
        case .max: call.reply.write(array.reduce(range, { (max($0, $1), false) }, { $0 < $1 ? $1 : $0 }))
        }
    }

    private enum Operation: String, CaseIterable {
        case sum, min, max, and, or, xor, match, used
    }
}

extension SparseArray {
    @inline(__always)
    fileprivate func count(in range: IndexRange, where matches: (Bytes) -> Bool) -> Int {
        var count = 0
        visit(range) { _, value in
            if matches(value) { count += 1 }
            return true
        }
        return count
    }

    /// Combines the numbers without their fractions. Other values, and numbers beyond 64 bits, are skipped.
    @inline(__always)
    fileprivate func combineBits(in range: IndexRange, _ combine: (Int64, Int64) -> Int64) -> Int64? {
        var result: Int64?
        visit(range) { _, value in
            if let number = parseInteger(value) ?? parseLongDouble(value)?.truncated {
                result = result.map { combine($0, number) } ?? number
            }
            return true
        }
        return result
    }

    /// Combines the numbers, and skips other values. `exactly` is faster, and is used as long as all are integers.
    @inline(__always)
    fileprivate func reduce(
        _ range: IndexRange,
        _ exactly: (Int64, Int64) -> (partialValue: Int64, overflow: Bool),
        _ combine: (LongDouble, LongDouble) -> LongDouble
    ) -> LongDouble? {
        var (whole, result) = (Int64?.none, LongDouble?.none)
        visit(range) { _, value in
            let integer = parseInteger(value)
            if result == nil, let integer,
                case (let next, false) = whole.map({ exactly($0, integer) }) ?? (integer, false)
            {
                whole = next
            } else if let number = integer.map(LongDouble.init(integer:)) ?? parseLongDouble(value) {
                result = (result ?? whole.map(LongDouble.init(integer:))).map { combine($0, number) } ?? number
            }
            return true
        }
        return result ?? whole.map(LongDouble.init(integer:))
    }
}

extension ReplyBuffer {
    fileprivate func write(_ number: Int64?) { if let number { integer(number) } else { null() } }

    fileprivate func write(_ number: LongDouble?) {
        if let number { number.withSignificantDigits { bulk($0) } } else { null() }
    }
}
