// Commands for the union, intersection and difference of sorted sets.

internal import ApusKeyspace
internal import ApusProtocol

extension SortedSetCommands {
    static let zunion = Command(
        "zunion",
        "Returns the union of sorted sets.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(N) for N members of all sets together, and O(M*log(M)) for M members of the result",
        syntax: """
            <numkeys:integer> <key:key>... [WEIGHTS <weight:double>...]
            [AGGREGATE aggregate(SUM | MIN | MAX | COUNT@8.8.0)] [WITHSCORES]
            """
    ) { call throws(CommandError) in
        try reply(call, .union)
    }

    static let zinter = Command(
        "zinter",
        "Returns the intersection of sorted sets.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(N*K) for K sets, the smallest with N members; O(M*log(M)) for M members of the result",
        syntax: """
            <numkeys:integer> <key:key>... [WEIGHTS <weight:double>...]
            [AGGREGATE aggregate(SUM | MIN | MAX | COUNT@8.8.0)] [WITHSCORES]
            """
    ) { call throws(CommandError) in
        try reply(call, .intersection)
    }

    static let zdiff = Command(
        "zdiff",
        "Returns the members of the first sorted set that are in no other one.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(L + (N-K)log(N)) for L members of all sets, N of the first set, and K of the result",
        syntax: "<numkeys:integer> <key:key>... [WITHSCORES]"
    ) { call throws(CommandError) in
        try reply(call, .difference)
    }

    static let zunionstore = Command(
        "zunionstore",
        "Stores the union of sorted sets.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.overwrite, .update]),
        .counted(at: 2, [.readOnly, .access]),
        flags: [.write, .denyoom, .movableKeys],
        group: .sortedSet,
        since: "2.0.0",
        complexity: "O(N) for N members of all sets together, and O(M log(M)) for M members of the result",
        syntax: """
            <destination:key> <numkeys:integer> <key:key>... [WEIGHTS <weight:double>...]
            [AGGREGATE aggregate(SUM | MIN | MAX | COUNT@8.8.0)]
            """
    ) { call throws(CommandError) in
        try store(call, .union, .sortedSet("zunionstore"))
    }

    static let zinterstore = Command(
        "zinterstore",
        "Stores the intersection of sorted sets.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.overwrite, .update]),
        .counted(at: 2, [.readOnly, .access]),
        flags: [.write, .denyoom, .movableKeys],
        group: .sortedSet,
        since: "2.0.0",
        complexity: "O(N*K) for K sets, the smallest with N members; O(M*log(M)) for M members of the result",
        syntax: """
            <destination:key> <numkeys:integer> <key:key>... [WEIGHTS <weight:double>...]
            [AGGREGATE aggregate(SUM | MIN | MAX | COUNT@8.8.0)]
            """
    ) { call throws(CommandError) in
        try store(call, .intersection, .sortedSet("zinterstore"))
    }

    static let zdiffstore = Command(
        "zdiffstore",
        "Stores the members of the first sorted set that are in no other one.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.overwrite, .update]),
        .counted(at: 2, [.readOnly, .access]),
        flags: [.write, .denyoom, .movableKeys],
        group: .sortedSet,
        since: "6.2.0",
        complexity: "O(L + (N-K)log(N)) for L members of all sets, N of the first set, and K of the result",
        syntax: "<destination:key> <numkeys:integer> <key:key>..."
    ) { call throws(CommandError) in
        try store(call, .difference, .sortedSet("zdiffstore"))
    }

    static let zintercard = Command(
        "zintercard",
        "Returns how many members the intersection of sorted sets has.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .sortedSet,
        since: "7.0.0",
        complexity: "O(N*K) for K sets, the smallest with N members",
        syntax: "<numkeys:integer> <key:key>... [LIMIT <limit:integer>]"
    ) { call throws(CommandError) in
        let combination = try SortedSetCombination(call, .intersection, keyCountAt: 1, purpose: .count)
        call.reply.integer(combination.countCommon())
    }

    private static func reply(_ call: Call, _ operation: SortedSetCombination.Operation) throws(CommandError) {
        let combination = try SortedSetCombination(call, operation, keyCountAt: 1, purpose: .reply)
        let keyspace = call.keyspace
        let result = keyspace.makeDetached(SortedSetValue.self, key: call.arguments[0]) { combination.fill($0) }
        result.withEntry { entry in
            let value = SortedSetValue(entry: entry, keyspace: keyspace)
            guard combination.wantsScores else {
                call.reply.array(value.count)
                return value.forEach { member, _ in call.reply.bulk(member) }
            }
            call.reply.openPairs(value.count)
            value.forEach { member, score in call.reply.pair(member, score) }
        }
    }

    private static func store(
        _ call: Call,
        _ operation: SortedSetCombination.Operation,
        _ event: KeyEvent
    ) throws(CommandError) {
        let combination = try SortedSetCombination(call, operation, keyCountAt: 2, purpose: .store)
        // Valkey and Redis before 8.8 lack AGGREGATE COUNT.
        let needsResult = combination.namesCount || combination.hasVolatileSource || combination.mayMeetNaN
        call.store(SortedSetValue.self, under: call.key(1), event) { value in
            combination.fill(value)
            value.compact()
        }
        if needsResult { try propagateResult(call) }
    }

    /// Records the sorted set that was stored under the first argument, instead of a command that a replica may lack.
    static func propagateResult(_ call: Call) throws(CommandError) {
        guard call.effects?.isChanged == true else { return }
        let key = call.key(1)
        let result = try call.find(key, as: SortedSetValue.self)
        call.propagate("DEL", key)
        guard let result else { return }
        for start in stride(from: 0, to: result.count, by: Effects.elementsPerCommand) {
            call.propagating("ZADD", key) { effect in
                result.forEach(in: start..<min(result.count, start + Effects.elementsPerCommand)) { member, score in
                    withDoubleText(score) { effect.add($0) }
                    effect.add(member)
                }
            }
        }
        call.propagateBlessing(of: key)
    }
}
