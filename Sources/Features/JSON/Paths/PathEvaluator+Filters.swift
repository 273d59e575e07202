// Decides whether a value passes a filter.

internal import ApusProtocol

extension PathEvaluator {
    mutating func holds(_ condition: FilterCondition, for current: JSONNode) throws(JSONError) -> Bool {
        switch condition {
        case .any(let parts):
            for part in parts where try holds(part, for: current) { return true }
            return false
        case .all(let parts):
            for part in parts where try !holds(part, for: current) { return false }
            return true
        case .not(let inner): return try !holds(inner, for: current)
        case .compare(let left, .unequal, let right) where left.isList || right.isList:
            return try !holds(.compare(left, .equal, right), for: current)
        case .compare(let left, let comparison, let right) where left.isList || right.isList:
            return try holds(forAnyOf: left, right, at: current) { .compare($0, comparison, $1) }
        case .matches(let subject, let pattern, let use) where subject.isList || pattern.isList:
            return try holds(forAnyOf: subject, pattern, at: current) { .matches($0, pattern: $1, use) }
        case .exists(let query):
            return query.isSingular
                ? try node(after: query, at: current) != nil : try !nodes(of: query, at: current).isEmpty
        case .compare(let left, let comparison, let right):
            let (one, other) = (try value(of: left, for: current), try value(of: right, for: current))
            let sizes = (one?.usedBytes ?? 0, other?.usedBytes ?? 0)
            // To find their order, both strings are decoded.
            let decodes =
                comparison != .equal && comparison != .unequal && one?.kind == .string && other?.kind == .string
            try work.touch(byteCount: 4 * (decodes ? sizes.0 + sizes.1 : min(sizes.0, sizes.1)))
            let result = Self.compare(one, comparison, other)
            return work.choose(standard: result, redis: comparison.resultInRedis(one, other) ?? result)
        case .matches(let subject, let pattern, let use):
            guard let text = try value(of: subject, for: current), text.kind == .string,
                let pattern = try value(of: pattern, for: current), pattern.kind == .string
            else { return false }
            return try patterns.matches(text, pattern, use, work: &work)
        }
    }

    /// Tests each pair of the values of two operands.
    private mutating func holds(
        forAnyOf left: Operand,
        _ right: Operand,
        at current: JSONNode,
        _ condition: (Operand, Operand) -> FilterCondition
    ) throws(JSONError) -> Bool {
        let others = try elements(of: right, at: current)
        for one in try elements(of: left, at: current) {
            for other in others where try holds(condition(one, other), for: current) { return true }
        }
        return false
    }

    private mutating func elements(of operand: Operand, at current: JSONNode) throws(JSONError) -> [Operand] {
        guard case .list(let query) = operand else { return [operand] }
        return try nodes(of: query, at: current).map { .literal($0.value) }
    }

    private mutating func value(of operand: Operand, for current: JSONNode) throws(JSONError) -> JSONNode? {
        switch operand {
        case .literal(let piece): return piece.node
        case .value(let query), .list(let query):
            if query.isSingular { return try node(after: query, at: current) }
            let nodes = try nodes(of: query, at: current)
            return nodes.count == 1 ? nodes[0] : nil
        case .count(let query): return Self.node(try nodes(of: query, at: current).count)
        case .length(let inner):
            guard let node = try value(of: inner, for: current) else { return nil }
            guard node.kind == .string else { return node.kind.isContainer ? Self.node(node.count) : nil }
            try work.touch(byteCount: node.usedBytes)
            return Self.node(node.withString { text in (0..<text.count).count { text[$0] & 0xC0 != 0x80 } })
        }
    }

    private static func node(_ count: Int) -> JSONNode { Piece(.integer(Int64(count))).node }

    /// A missing value equals only another missing value.
    private static func compare(_ one: JSONNode?, _ comparison: FilterCondition.Comparison, _ other: JSONNode?) -> Bool
    {
        guard let one, let other else {
            let isEqual = one == nil && other == nil
            return comparison == .unequal ? !isEqual : isEqual && comparison != .less && comparison != .greater
        }
        var isEqual: Bool { one.isEqual(to: other, mixesNumbers: true) }
        return switch comparison {
        case .equal: isEqual
        case .unequal: !isEqual
        case .less: one.isLess(than: other)
        case .lessOrEqual: one.isLess(than: other) || isEqual
        case .greater: other.isLess(than: one)
        case .greaterOrEqual: other.isLess(than: one) || isEqual
        }
    }
}
