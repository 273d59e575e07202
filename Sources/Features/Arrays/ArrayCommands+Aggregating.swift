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
        case .and, .or, .xor: call.reply.write(array.combineBits(in: range, by: operation))
        case .sum: call.reply.write(array.reduce(range, by: operation, +))
        case .min: call.reply.write(array.reduce(range, by: operation) { $1 < $0 ? $1 : $0 })
        case .max: call.reply.write(array.reduce(range, by: operation) { $0 < $1 ? $1 : $0 })
        }
    }
}

private enum Operation: String, CaseIterable {
    case sum, min, max, and, or, xor, match, used

    /// Returns nil if the result has more than 64 bits.
    ///
    /// - Parameter earlier: the result for the earlier numbers, if there are any.
    func combine(_ earlier: Int64?, _ number: Int64) -> Int64? {
        guard let earlier else { return number }
        return switch self {
        case .sum: earlier.addingReportingOverflow(number).overflow ? nil : earlier + number
        case .min: Swift.min(earlier, number)
        case .max: Swift.max(earlier, number)
        case .and: earlier & number
        case .or: earlier | number
        case .xor: earlier ^ number
        case .match, .used: nil
        }
    }

    /// Combines values of a leaf at once; nil unless all are small integers. Each operation gets a loop of its own.
    func combine(_ leaf: Leaf, at places: SetBits) -> Int64? {
        switch self {
        case .sum: leaf.reduceNumbers(at: places, 0, &+)
        case .min: leaf.reduceNumbers(at: places, .max) { Swift.min($0, $1) }
        case .max: leaf.reduceNumbers(at: places, 0) { Swift.max($0, $1) }
        case .and: leaf.reduceNumbers(at: places, -1, &)
        case .or: leaf.reduceNumbers(at: places, 0, |)
        case .xor: leaf.reduceNumbers(at: places, 0, ^)
        case .match, .used: nil
        }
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
    fileprivate func combineBits(in range: IndexRange, by operation: Operation) -> Int64? {
        var result: Int64?
        visitLeaves(range) { _, leaf, places in
            if let number = operation.combine(leaf, at: places) {
                result = operation.combine(result, number)
                return true
            }
            for place in places {
                let number = leaf.withValue(at: place) { parseInteger($0) ?? parseLongDouble($0)?.truncated }
                if let number { result = operation.combine(result, number) }
            }
            return true
        }
        return result
    }

    /// Combines the numbers, and skips other values. `combine` is slower, and takes over when integers do not suffice.
    fileprivate func reduce(
        _ range: IndexRange,
        by operation: Operation,
        _ combine: (LongDouble, LongDouble) -> LongDouble
    ) -> LongDouble? {
        var (whole, result) = (Int64?.none, LongDouble?.none)
        func addExactly(_ integer: @autoclosure () -> Int64?) -> Bool {
            guard result == nil, let integer = integer(), let next = operation.combine(whole, integer) else {
                return false
            }
            whole = next
            return true
        }
        visitLeaves(range) { _, leaf, places in
            if addExactly(operation.combine(leaf, at: places)) { return true }
            for place in places {
                let integer = leaf.withValue(at: place) { parseInteger($0) }
                guard !addExactly(integer),
                    let number = integer.map(LongDouble.init(integer:))
                        ?? leaf.withValue(at: place, { parseLongDouble($0) })
                else { continue }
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
