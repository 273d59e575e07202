// Commands that list, store, count or remove a range of a sorted set.

internal import ApusKeyspace
internal import ApusProtocol

extension SortedSetCommands {
    // MARK: Listing

    static let zrange = Command(
        "zrange",
        "Returns the members in a range of ranks or scores, or in a lexicographical range.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "1.2.0",
        history: ["6.2.0": "Takes `REV`, `BYSCORE`, `BYLEX` and `LIMIT`."],
        complexity: "O(log(N)+M) where N is the number of members, and M the number of returned ones",
        syntax: """
            <key:key> <start> <stop> [sortby@6.2.0(BYSCORE | BYLEX)] [REV@6.2.0] [LIMIT limit@6.2.0{<offset:integer>
            <count:integer>}] [WITHSCORES]
            """
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2))
    }

    static let zrevrange = Command(
        "zrevrange",
        "Returns the members in a range of ranks, beginning with the highest score.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "1.2.0",
        complexity: "O(log(N)+M) where N is the number of members, and M the number of returned ones",
        syntax: "<key:key> <start:integer> <stop:integer> [WITHSCORES]"
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2, by: .rank, reversed: true))
    }

    static let zrangebyscore = Command(
        "zrangebyscore",
        "Returns the members in a range of scores.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "1.0.5",
        history: ["2.0.0": "Takes `WITHSCORES`."],
        complexity: "O(log(N)+M) for M returned members of N; O(log(N)) if LIMIT keeps M small",
        syntax: """
            <key:key> <min:double> <max:double> [WITHSCORES@2.0.0] [LIMIT limit{<offset:integer> <count:integer>}]
            """
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2, by: .score, reversed: false))
    }

    static let zrevrangebyscore = Command(
        "zrevrangebyscore",
        "Returns the members in a range of scores, beginning with the highest.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "2.2.0",
        history: ["2.1.6": "Takes exclusive ranges."],
        complexity: "O(log(N)+M) for M returned members of N; O(log(N)) if LIMIT keeps M small",
        syntax: """
            <key:key> <max:double> <min:double> [WITHSCORES] [LIMIT limit{<offset:integer> <count:integer>}]
            """
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2, by: .score, reversed: true))
    }

    static let zrangebylex = Command(
        "zrangebylex",
        "Returns the members in a lexicographical range. All scores must be equal.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "2.8.9",
        complexity: "O(log(N)+M) for M returned members of N; O(log(N)) if LIMIT keeps M small",
        syntax: "<key:key> <min> <max> [LIMIT limit{<offset:integer> <count:integer>}]"
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2, by: .name, reversed: false))
    }

    static let zrevrangebylex = Command(
        "zrevrangebylex",
        "Returns the members in a lexicographical range, in reverse order. All scores must be equal.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .sortedSet,
        since: "2.8.9",
        complexity: "O(log(N)+M) for M returned members of N; O(log(N)) if LIMIT keeps M small",
        syntax: "<key:key> <max> <min> [LIMIT limit{<offset:integer> <count:integer>}]"
    ) { call throws(CommandError) in
        try list(call, RangeRequest(call, from: 2, by: .name, reversed: true))
    }

    private static func list(_ call: Call, _ request: RangeRequest) throws(CommandError) {
        guard let value = try call.read(call.key(1), as: SortedSetValue.self) else { return call.reply.array(0) }
        let ranks = request.ranks(of: value)
        try call.prepareToVisit(ranks.count)
        guard request.wantsScores else {
            call.reply.array(ranks.count)
            return value.forEach(in: ranks, reversed: request.isReversed) { member, _ in call.reply.bulk(member) }
        }
        call.reply.openPairs(ranks.count)
        value.forEach(in: ranks, reversed: request.isReversed) { member, score in call.reply.pair(member, score) }
    }

    static let zrangestore = Command(
        "zrangestore",
        "Stores a range of a sorted set at another key.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.overwrite, .update]),
        .one(at: 2, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(log(N)+M) where N is the number of members, and M the number of stored ones",
        syntax: """
            <dst:key> <src:key> <min> <max> [sortby(BYSCORE | BYLEX)] [REV] [LIMIT limit{<offset:integer>
            <count:integer>}]
            """
    ) { call throws(CommandError) in
        let request = try RangeRequest(call, from: 3, stores: true)
        let value = try call.read(call.key(2), as: SortedSetValue.self)
        let ranks = value.map { request.ranks(of: $0) } ?? 0..<0
        try call.prepareToVisit(ranks.count)
        if request.isByName { propagateStore(of: ranks, among: value?.count ?? 0, reversed: request.isReversed, call) }
        call.store(SortedSetValue.self, under: call.key(1), .sortedSet("zrangestore")) { result in
            if request.isByRank { result.prepare(for: ranks.count) }
            // Members are inserted in the requested order, as in Redis. The order matters because a score of −0 becomes
            // 0 only if it is inserted while the result is still a listpack.
            value?.forEach(in: ranks, reversed: request.isReversed) { member, score in
                member.withBytes { result.insert($0, score: score) }
            }
        }
    }

    private static func propagateStore(of ranks: Range<Int>, among count: Int, reversed: Bool, _ call: Call) {
        let ranks = reversed ? count - ranks.upperBound..<count - ranks.lowerBound : ranks
        call.propagating("ZRANGESTORE", call.key(1)) { effect in
            effect.add(call.key(2))
            // An empty range is written as `1 0`, because `0 -1` would mean all members.
            effect.add(ranks.isEmpty ? 1 : ranks.lowerBound)
            effect.add(ranks.isEmpty ? 0 : ranks.upperBound - 1)
            if reversed { effect.add("REV") }
        }
    }

    // MARK: Counting

    static let zcount = Command(
        "zcount",
        "Counts the members in a range of scores.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "2.0.0",
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key> <min:double> <max:double>"
    ) { call throws(CommandError) in
        let range = try call.scoreRange(2, 3)
        let value = try call.read(call.key(1), as: SortedSetValue.self)
        call.reply.integer(value?.ranks(in: range).count ?? 0)
    }

    static let zlexcount = Command(
        "zlexcount",
        "Counts the members in a lexicographical range. All scores must be equal.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .sortedSet,
        since: "2.8.9",
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key> <min> <max>"
    ) { call throws(CommandError) in
        let range = try call.memberRange(2, 3)
        let value = try call.read(call.key(1), as: SortedSetValue.self)
        call.reply.integer(value?.ranks(in: range).count ?? 0)
    }

    // MARK: Removing

    static let zremrangebyrank = Command(
        "zremrangebyrank",
        "Removes the members in a range of ranks.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .sortedSet,
        since: "2.0.0",
        complexity: "O(log(N)+M) where N is the number of members, and M the number of removed ones",
        syntax: "<key:key> <start:integer> <stop:integer>"
    ) { call throws(CommandError) in
        try remove(call, RangeRequest(call, from: 2, by: .rank, reversed: false), .sortedSet("zremrangebyrank"))
    }

    static let zremrangebyscore = Command(
        "zremrangebyscore",
        "Removes the members in a range of scores.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .sortedSet,
        since: "1.2.0",
        complexity: "O(log(N)+M) where N is the number of members, and M the number of removed ones",
        syntax: "<key:key> <min:double> <max:double>"
    ) { call throws(CommandError) in
        try remove(call, RangeRequest(call, from: 2, by: .score, reversed: false), .sortedSet("zremrangebyscore"))
    }

    static let zremrangebylex = Command(
        "zremrangebylex",
        "Removes the members in a lexicographical range. All scores must be equal.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .sortedSet,
        since: "2.8.9",
        complexity: "O(log(N)+M) where N is the number of members, and M the number of removed ones",
        syntax: "<key:key> <min> <max>"
    ) { call throws(CommandError) in
        try remove(call, RangeRequest(call, from: 2, by: .name, reversed: false), .sortedSet("zremrangebylex"))
    }

    private static func remove(_ call: Call, _ request: RangeRequest, _ event: KeyEvent) throws(CommandError) {
        let key = call.key(1)
        guard let value = try call.find(key, as: SortedSetValue.self) else { return call.reply.integer(0) }
        let ranks = request.ranks(of: value)
        call.remove(ranks, from: value, key, event)
        if request.isByName, !ranks.isEmpty {
            call.propagate("ZREMRANGEBYRANK", key, ranks.lowerBound, ranks.upperBound - 1)
        }
        call.reply.integer(ranks.count)
    }
}

extension ReplyBuffer {
    /// Writes the array header for `count` pairs, such as member and score. Each pair is a nested array in RESP3; in
    /// RESP2 the array is flat.
    func openPairs(_ count: Int) { array(version == 3 ? count : count * 2) }

    func pair(_ member: StringValue, _ score: Double) {
        if version == 3 { array(2) }
        bulk(member)
        double(score)
    }
}
