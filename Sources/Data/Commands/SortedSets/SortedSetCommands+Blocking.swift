// Sorted-set commands that wait for members: BZPOPMIN, BZPOPMAX and BZMPOP.

internal import ApusKeyspace
internal import ApusProtocol

extension SortedSetCommands {
    static let bzpopmin = Command(
        "bzpopmin",
        "Removes and returns the member with the lowest score of the first non-empty sorted set, or waits for one.",
        arity: .atLeast(3),
        keys: .allButLast(from: 1, [.readWrite, .access, .delete]),
        flags: [.write, .blocking, .fast],
        traits: .notInScriptsOfRedis70,
        routing: .firstReady,
        group: .sortedSet,
        since: "5.0.0",
        history: ["6.0.0": "`timeout` may have a fraction."],
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key>... <timeout:double>"
    ) { call throws(CommandError) in
        try popOrWait(call, fromTop: false)
    }

    static let bzpopmax = Command(
        "bzpopmax",
        "Removes and returns the member with the highest score of the first non-empty sorted set, or waits for one.",
        arity: .atLeast(3),
        keys: .allButLast(from: 1, [.readWrite, .access, .delete]),
        flags: [.write, .blocking, .fast],
        traits: .notInScriptsOfRedis70,
        routing: .firstReady,
        group: .sortedSet,
        since: "5.0.0",
        history: ["6.0.0": "`timeout` may have a fraction."],
        complexity: "O(log(N)) where N is the number of members",
        syntax: "<key:key>... <timeout:double>"
    ) { call throws(CommandError) in
        try popOrWait(call, fromTop: true)
    }

    private static func popOrWait(_ call: Call, fromTop: Bool) throws(CommandError) {
        let last = call.arguments.count - 1
        let deadline = try call.deadline(seconds: last)
        for index in 1..<last {
            let key = call.key(index)
            guard let value = try call.find(key, as: SortedSetValue.self) else { continue }
            let ranks = value.endRanks(1, fromTop: fromTop)
            call.reply.array(3)
            call.reply.bulk(key.bytes)
            value.forEach(in: ranks) { member, score in
                call.reply.bulk(member)
                call.reply.double(score)
            }
            call.remove(ranks, from: value, key, popEvent(fromTop: fromTop))
            return call.propagate(fromTop ? "ZPOPMAX" : "ZPOPMIN", key)
        }
        if !call.waits(for: 1..<last, of: .sortedSet, until: deadline) { call.reply.nullArray() }
    }

    static let bzmpop = Command(
        "bzmpop",
        "Removes and returns members of the first sorted set that has any. Waits if all are empty.",
        arity: .atLeast(5),
        keys: .counted(at: 2, [.readWrite, .access, .delete]),
        flags: [.write, .blocking, .movableKeys],
        routing: .firstReady,
        group: .sortedSet,
        since: "7.0.0",
        complexity: "O(K) for K keys, and O(M*log(N)) for M popped members of N",
        syntax: "<timeout:double> <numkeys:integer> <key:key>... where(MIN | MAX) [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        let request = try PopRequest(call, keyCountAt: 2, ends: scoreEnds)
        let deadline = try call.deadline(seconds: 1)
        if try pop(call, request) { return }
        if !call.waits(for: request.keys, of: .sortedSet, until: deadline) { call.reply.nullArray() }
    }
}
