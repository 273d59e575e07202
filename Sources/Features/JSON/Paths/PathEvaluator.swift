// Finds the values that a query selects, in the order of RFC 9535.

internal import ApusProtocol

extension PathQuery {
    func nodes(in root: JSONNode, work: inout Work) throws(JSONError) -> [JSONNode] {
        if isSingular { return root.descendant(steps).map { [$0] } ?? [] }
        var evaluator = PathEvaluator(root: root, work: work)
        defer { work = evaluator.work }
        return try evaluator.nodes(of: self, at: root)
    }

    /// Returns the ways to the selected values. Their indices are not negative. A singular query is its own way,
    /// whether the value exists or not.
    func locations(in root: JSONNode, work: inout Work) throws(JSONError) -> [[PathStep]] {
        if isForeign { work.dependsOnDialect = true }
        let steps = work.resolve(steps, from: root)
        if isSingular { return [steps] }
        guard let start = root.descendant(steps) else { return [] }
        var (evaluator, matches) = (PathEvaluator(root: root, work: work), PathEvaluator.Matches(trail: steps))
        defer { work = evaluator.work }
        try evaluator.apply(segments[...], to: start, &matches)
        return matches.locations
    }
}

extension JSONNode {
    func descendant(_ steps: some Sequence<PathStep>) -> JSONNode? {
        var node = self
        for step in steps {
            guard let child = node.child(step) else { return nil }
            node = child
        }
        return node
    }
}

struct PathEvaluator {
    /// The results of one query: values, or locations if there is a trail.
    fileprivate struct Matches {
        /// The way to the value that is being visited.
        var trail: [PathStep]?
        var nodes: [JSONNode] = []
        var locations: [[PathStep]] = []
    }

    let root: JSONNode
    var work: Work
    var patterns = Patterns()
    /// The depth of the recursion. Filters can begin at the root again, so the depth of the document does not bound it.
    private var depth = 0

    /// A growing array has up to twice the room that it needs.
    private static var nodeByteCount: Int { 2 * MemoryLayout<JSONNode>.stride }

    fileprivate init(root: JSONNode, work: Work) {
        self.root = root
        self.work = work
    }

    mutating func nodes(of query: PathQuery, at current: JSONNode) throws(JSONError) -> [JSONNode] {
        guard let start = try node(after: query, at: current) else { return [] }
        var matches = Matches()
        try apply(query.segments[...], to: start, &matches)
        if depth > 0 { work.release(byteCount: matches.nodes.count * Self.nodeByteCount) }
        return matches.nodes
    }

    /// Returns the value after the first steps of a query, which is the result if the query is singular.
    mutating func node(after query: PathQuery, at current: JSONNode) throws(JSONError) -> JSONNode? {
        try work.spend(1 + query.steps.work)
        let start = query.isRelative ? current : root
        return start.descendant(work.resolve(query.steps, from: start))
    }

    fileprivate mutating func apply(
        _ segments: ArraySlice<PathSegment>,
        to node: JSONNode,
        _ matches: inout Matches
    ) throws(JSONError) {
        guard let segment = segments.first else { return try add(node, to: &matches) }
        let kind = node.kind
        guard kind.isContainer else { return }
        depth += 1
        defer { depth -= 1 }
        guard depth <= 2 * Document.greatestForeignDepth else { throw .tooMuchWork }
        for selector in segment.selectors { try apply(selector, to: node, then: segments.dropFirst(), &matches) }
        if segment.isDescendant { try visitChildren(of: node, where: nil, then: segments, &matches) }
    }

    private mutating func add(_ node: JSONNode, to matches: inout Matches) throws(JSONError) {
        guard matches.nodes.count + matches.locations.count < work.matchLimit else { throw .tooManyMatches }
        guard let trail = matches.trail else {
            try work.hold(byteCount: Self.nodeByteCount)
            return matches.nodes.append(node)
        }
        try work.spend(trail.work)
        try work.hold(byteCount: 64 + 24 * trail.work)
        matches.locations.append(trail)
    }

    private mutating func apply(
        _ selector: PathSelector,
        to node: JSONNode,
        then rest: ArraySlice<PathSegment>,
        _ matches: inout Matches
    ) throws(JSONError) {
        try work.spend(1)
        switch selector {
        case .wildcard: try visitChildren(of: node, where: nil, then: rest, &matches)
        case .filter(let condition): try visitChildren(of: node, where: condition, then: rest, &matches)
        case .child(.index(let index)) where index < 0:
            let position = work.position(ofNegative: index, in: node)
            if position >= 0 { try visit(.index(position), of: node, then: rest, &matches) }
        case .child(let step): try visit(step, of: node, then: rest, &matches)
        case .slice(let start, let end, let step):
            guard node.kind == .array, step != 0 else { return }
            for index in Self.indices(from: start, to: end, by: step, count: node.count) {
                try work.spend(4)
                try visit(.index(index), of: node, then: rest, &matches)
            }
        }
    }

    private mutating func visit(
        _ step: PathStep,
        of node: JSONNode,
        then rest: ArraySlice<PathSegment>,
        _ matches: inout Matches
    ) throws(JSONError) {
        try work.spend(step.work)
        guard let child = node.child(step) else { return }
        matches.trail?.append(step)
        try apply(rest, to: child, &matches)
        matches.trail?.removeLast()
    }

    private mutating func visitChildren(
        of node: JSONNode,
        where condition: FilterCondition?,
        then rest: ArraySlice<PathSegment>,
        _ matches: inout Matches
    ) throws(JSONError) {
        let isObject = node.kind == .object
        for (index, child) in node.children.enumerated() {
            try work.spend(isObject ? 1 + child.nameLength / 8 : 1)
            if let condition, try !holds(condition, for: child) { continue }
            matches.trail?.append(isObject ? .name(child.name) : .index(index))
            try apply(rest, to: child, &matches)
            matches.trail?.removeLast()
        }
    }

    /// - Source: RFC 9535, section 2.3.4.2.2.
    private static func indices(from start: Int?, to end: Int?, by step: Int, count: Int) -> StrideTo<Int> {
        let (least, greatest) = step > 0 ? (0, count) : (-1, count - 1)
        func bounded(_ index: Int) -> Int { min(max(index < 0 ? index + count : index, least), greatest) }
        let (first, last) = step > 0 ? (least, greatest) : (greatest, least)
        return stride(from: start.map(bounded) ?? first, to: end.map(bounded) ?? last, by: step)
    }
}

extension PathStep {
    /// A name is copied, hashed and compared.
    fileprivate var work: Int { if case .name(let name) = self { 1 + name.count / 8 } else { 1 } }
}

extension [PathStep] {
    fileprivate var work: Int { reduce(0) { $0 + $1.work } }
}
