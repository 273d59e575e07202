// The places where the paths of Redis mean something else than those of RFC 9535.
//
// A change that meets such a place is recorded as the whole new document, which all servers read alike.

internal import ApusCommands

enum PathDialect {
    case standard
    /// A change that Apus has recorded. In version 1.1.0, a pattern that was too large matched nothing.
    case recorded
    /// A change that may come from Redis.
    case redis

    init(of call: Call) { self = !call.host.isReplaying ? .standard : call.host.isReplayingRedis ? .redis : .recorded }
}

extension Work {
    /// Returns the result of this command's dialect, and notes if the other one differs.
    mutating func choose<Result: Equatable>(standard: Result, redis: Result) -> Result {
        if standard != redis { dependsOnDialect = true }
        return dialect == .redis ? redis : standard
    }

    /// Returns the position of a negative index, which is negative before the start. Redis takes the first element then.
    mutating func position(ofNegative index: Int, in node: JSONNode) -> Int {
        node.kind == .array ? choose(standard: index + node.count, redis: max(0, index + node.count)) : -1
    }

    /// Returns the steps with the meaning that their negative indices have in this dialect.
    mutating func resolve(_ steps: [PathStep], from start: JSONNode) -> [PathStep] {
        var steps = steps
        for place in steps.indices {
            guard case .index(let index) = steps[place], index < -1 else { continue }
            guard let parent = start.descendant(steps[..<place]) else { break }
            if position(ofNegative: index, in: parent) == 0 { steps[place] = .index(0) }
        }
        return steps
    }
}

extension FilterCondition.Comparison {
    /// The result in Redis; nil where it is that of the RFC.
    func resultInRedis(_ one: JSONNode?, _ other: JSONNode?) -> Bool? {
        guard let one, let other else { return self == .unequal }
        guard self != .equal, self != .unequal else { return nil }
        if one.kind.isContainer { return false }
        guard one.kind == .boolean, other.kind == .boolean, one.isTrue != other.isTrue else { return nil }
        return self == .less || self == .lessOrEqual ? other.isTrue : one.isTrue
    }
}
