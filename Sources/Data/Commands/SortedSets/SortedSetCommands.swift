// Sorted-set commands that add, remove and count members, or return their scores and ranks.

internal import ApusKeyspace
internal import ApusProtocol

public enum SortedSetCommands {
    public static let all = [
        zadd, zincrby, zrem, zcard, zscore, zmscore, zrank, zrevrank,
        zrange, zrangestore, zrangebyscore, zrevrangebyscore, zrangebylex, zrevrangebylex, zrevrange,
        zcount, zlexcount, zremrangebyrank, zremrangebyscore, zremrangebylex,
        zpopmin, zpopmax, zmpop, bzpopmin, bzpopmax, bzmpop, zrandmember, zscan,
        zunion, zinter, zdiff, zunionstore, zinterstore, zdiffstore, zintercard,
        zmove, bzmove, zmovemember,
    ]

    // MARK: Changing

    static let zadd = Command(
        "zadd",
        "Adds members to a sorted set, or changes their scores.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        element: 3,
        flags: [.write, .denyoom, .fast],
        group: .sortedSet,
        since: "1.2.0",
        history: [
            "2.4.0": "Takes several members with their scores.",
            "3.0.2": "Takes `XX`, `NX`, `CH` and `INCR`.",
            "6.2.0": "Takes `GT` and `LT`.",
        ],
        complexity: "O(log(N)) for each added member, where N is the number of members",
        syntax: """
            <key:key> [condition@3.0.2(NX | XX)] [comparison@6.2.0(GT | LT)] [change="CH"@3.0.2]
            [increment="INCR"@3.0.2] data{<score:double> <member>}...
            """
    ) { call throws(CommandError) in
        let (update, first) = ScoreUpdate.parse(call)
        let wordCount = call.arguments.count - first
        guard wordCount > 0, wordCount % 2 == 0 else { throw .syntax }
        try update.check(pairCount: wordCount / 2)
        try set(call, update, pairsFrom: first)
    }

    static let zincrby = Command(
        "zincrby",
        "Adds a number to the score of a member.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        element: 3,
        flags: [.write, .denyoom, .fast],
        group: .sortedSet,
        since: "1.2.0",
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key> <increment:double> <member>"
    ) { call throws(CommandError) in
        try set(call, .increments, pairsFrom: 2)
    }

    /// Sets the scores of members and replies. Scores and members alternate from `first` on.
    private static func set(_ call: Call, _ update: ScoreUpdate, pairsFrom first: Int) throws(CommandError) {
        let end = call.arguments.count
        let firstScore = try call.score(first)
        var longestMember = call.arguments[first + 1].count
        for index in stride(from: first + 2, to: end, by: 2) {
            _ = try call.score(index)
            longestMember = max(longestMember, call.arguments[index + 1].count)
        }

        let key = call.key(1)
        let value: SortedSetValue
        if let present = try call.find(key, as: SortedSetValue.self) {
            value = present
        } else if update.contains(.onlyPresent) {
            return call.storeNothing(update.contains(.increments) ? nil : 0)
        } else {
            value = try call.findOrMake(key, as: SortedSetValue.self)
        }
        value.prepare(for: (end - first) / 2, ofBytes: longestMember)

        let event = KeyEvent.sortedSet(update.contains(.increments) ? "zincr" : "zadd")
        var (added, changed, isRefused) = (0, 0, false)
        var outcome = ScoreUpdate.Outcome.refused
        for index in stride(from: first, to: end, by: 2) {
            let score = index == first ? firstScore : try call.score(index)
            outcome = update.apply(score, to: call.arguments[index + 1], in: value)
            switch outcome {
            case .added: added += 1
            case .changed: changed += 1
            case .kept: break
            case .refused: isRefused = true
            case .notANumber: throw .text("ERR resulting score is not a number (NaN)")
            }
        }
        if added + changed > 0 { call.didChange(key, event) } else if isRefused { try call.requirePlace(false) }
        guard update.contains(.increments) else {
            return call.reply.integer(update.contains(.countsChanges) ? added + changed : added)
        }
        if let score = outcome.score { call.reply.double(score) } else { call.reply.null() }
    }

    static let zrem = Command(
        "zrem",
        "Removes members from a sorted set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        element: 2,
        flags: [.write, .fast],
        group: .sortedSet,
        since: "1.2.0",
        history: ["2.4.0": "Takes several members."],
        complexity: "O(M*log(N)) for M removed members of N",
        syntax: "<key:key> <member>..."
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let value = try call.find(key, as: SortedSetValue.self) else { return call.reply.integer(0) }
        var (removed, isGone) = (0, false)
        for index in 2..<call.arguments.count where !isGone {
            guard let found = value.find(call.arguments[index]) else { continue }
            value.remove(found)
            removed += 1
            isGone = call.removeIfEmpty(value, key)
        }
        if removed > 0 { call.didChange(key, .sortedSet("zrem"), isGone: isGone) }
        call.reply.integer(removed)
    }

    // MARK: Reading

    static let zcard = Command(
        "zcard",
        "Returns how many members a sorted set has.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "1.2.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.read(call.key(1), as: SortedSetValue.self)?.count ?? 0)
    }

    static let zscore = Command(
        "zscore",
        "Returns the score of one member.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        element: 2,
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "1.2.0",
        syntax: "<key:key> <member>"
    ) { call throws(CommandError) in
        let value = try call.read(call.key(1), as: SortedSetValue.self)
        guard let found = value?.find(call.arguments[2]) else { return call.reply.null() }
        call.reply.double(found.score)
    }

    static let zmscore = Command(
        "zmscore",
        "Returns the scores of several members.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(N) where N is the number of given members",
        syntax: "<key:key> <member>..."
    ) { call throws(CommandError) in
        let value = try call.read(call.key(1), as: SortedSetValue.self)
        call.reply.array(call.arguments.count - 2)
        for index in 2..<call.arguments.count {
            if let found = value?.find(call.arguments[index]) {
                call.reply.double(found.score)
            } else {
                call.reply.null()
            }
        }
    }

    static let zrank = Command(
        "zrank",
        "Returns the rank of a member, counted from the lowest score.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        element: 2,
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "2.0.0",
        history: ["7.2.0": "Takes `WITHSCORE`."],
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key> <member> [WITHSCORE]"
    ) { call throws(CommandError) in
        try rank(call, reversed: false)
    }

    static let zrevrank = Command(
        "zrevrank",
        "Returns the rank of a member, counted from the highest score.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        element: 2,
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "2.0.0",
        history: ["7.2.0": "Takes `WITHSCORE`."],
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key> <member> [WITHSCORE]"
    ) { call throws(CommandError) in
        try rank(call, reversed: true)
    }

    private static func rank(_ call: Call, reversed: Bool) throws(CommandError) {
        guard call.arguments.count <= 4 else { throw .wrongArity }
        let withScore = call.arguments.count == 4
        guard !withScore || call.arguments[3].isWord("WITHSCORE") else { throw .syntax }
        guard let value = try call.read(call.key(1), as: SortedSetValue.self),
            let found = value.find(call.arguments[2])
        else { return withScore ? call.reply.nullArray() : call.reply.null() }
        let rank = value.rank(of: found)
        if withScore { call.reply.array(2) }
        call.reply.integer(reversed ? value.count - 1 - rank : rank)
        if withScore { call.reply.double(found.score) }
    }
}

extension Call {
    /// Returns the argument at `index` as a score.
    @inline(__always)
    func score(_ index: Int) throws(CommandError) -> Double {
        guard let score = double(index) else { throw .notAFloat }
        return score
    }

    /// Returns the argument at `index` as a number; nil if it is none.
    func double(_ index: Int) -> Double? { parseDouble(arguments[index], allowsHexadecimal: host.isReplaying) }
}
