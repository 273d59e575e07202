// Parses and applies the trimming options of XADD and XTRIM.

internal import ApusKeyspace
internal import ApusProtocol

/// `MAXLEN | MINID [= | ~] threshold`, `LIMIT count`, and `KEEPREF | DELREF | ACKED`, in any order.
struct TrimOptions {
    private(set) var goal: StreamValue.TrimGoal?
    private var isApproximate = false
    /// Whether an approximate trim may stop at the start of a node.
    private var keepsWholeNodes = true
    private var limit: Int?
    private var rule: ReferenceRule?

    /// Parses the option at `index`. Returns the position after it; nil if this is not a trimming option, or its value
    /// is missing.
    mutating func read(_ call: Call, at index: Int) throws(CommandError) -> Int? {
        let word = call.arguments[index]
        if let rule = ReferenceRule(word) {
            // Redis takes a second rule for the next argument.
            guard self.rule == nil || !call.followsRedis88 else { return nil }
            // With DELREF, Redis examines each entry anyway, and so trims exactly.
            keepsWholeNodes = rule != .remove || !call.followsRedis88
            self.rule = rule
            return index + 1
        }
        guard index + 1 < call.arguments.count else { return nil }
        if word.isWord("MAXLEN") {
            let place = try threshold(call, after: index)
            let most = try call.integer(place)
            guard most >= 0 else { throw .text("ERR The MAXLEN argument must be >= 0.") }
            goal = .greatestCount(Int(most))
            return place + 1
        }
        if word.isWord("MINID") {
            let place = try threshold(call, after: index)
            goal = .leastID(try call.streamID(place))
            return place + 1
        }
        guard word.isWord("LIMIT") else { return nil }
        let count = try call.integer(index + 1)
        guard count >= 0 else { throw .text("ERR The LIMIT argument must be >= 0.") }
        // Redis and Valkey replace the threshold by the exact result, and leave the limit in the command.
        if !call.host.isReplaying { limit = Int(count) }
        return index + 2
    }

    /// Returns the position of the threshold, which may follow an operator.
    private mutating func threshold(_ call: Call, after index: Int) throws(CommandError) -> Int {
        guard goal == nil else {
            throw .text("ERR syntax error, MAXLEN and MINID options at the same time are not compatible")
        }
        let next = call.arguments[index + 1]
        isApproximate = next.isOnly("~")
        let hasSign = isApproximate || next.isOnly("=")
        guard hasSign, index + 2 < call.arguments.count else {
            isApproximate = false
            return index + 1
        }
        return index + 2
    }

    /// Throws an error if the options are incompatible, or if `isRequired` is true and neither MAXLEN nor MINID is set.
    func check(isRequired: Bool) throws(CommandError) {
        if goal == nil, limit ?? 0 > 0 {
            throw .text("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
        }
        if goal == nil, isRequired {
            throw .text("ERR syntax error, XTRIM must be called with a trimming strategy")
        }
        if limit != nil, !isApproximate {
            throw .text("ERR syntax error, LIMIT cannot be used without the special ~ option")
        }
    }

    /// Removes entries according to the options. Returns their number.
    func trim(_ value: StreamValue, _ limits: ValueLimits) -> Int {
        guard let goal else { return 0 }
        // As in Redis, the default LIMIT of an approximate trim is the entries of 100 nodes, but at most a million. It
        // is 10,000 if nodes have no entry limit.
        let usual = limits.streamNodeCount == 0 ? 10_000 : 100 * min(limits.streamNodeCount, 10_000)
        return value.trim(
            to: goal,
            isApproximate: isApproximate && keepsWholeNodes,
            limit: limit ?? (isApproximate ? usual : 0),
            rule ?? .keep
        )
    }
}

extension TrimOptions {
    /// Adds an exact MAXLEN to the propagated command. An approximate trim could remove other entries on a replica,
    /// whose nodes may have other boundaries. A trim removes the oldest entries that `rule` allows, so the remaining
    /// count determines the result.
    ///
    /// - Parameter count: the number of remaining entries.
    func add(to effect: EffectWriter, leaving count: Int) {
        switch rule ?? .keep {
        case .keep: break
        case .remove: effect.add("DELREF")
        case .ifAcknowledged: effect.add("ACKED")
        }
        for word in ["MAXLEN", "=", String(count)] { effect.add(word) }
    }
}

extension ReferenceRule {
    init?(_ word: Bytes) {
        if word.isWord("KEEPREF") {
            self = .keep
        } else if word.isWord("DELREF") {
            self = .remove
        } else if word.isWord("ACKED") {
            self = .ifAcknowledged
        } else {
            return nil
        }
    }
}
