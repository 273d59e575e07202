// List commands that wait for elements: BLPOP, BRPOP, BLMPOP, BLMOVE and BRPOPLPUSH.

internal import ApusKeyspace
internal import ApusProtocol

extension ListCommands {
    static let blpop = Command(
        "blpop",
        "Removes and returns the first element of the first list that has any. Waits if all lists are empty.",
        arity: .atLeast(3),
        keys: .allButLast(from: 1, [.readWrite, .access, .delete]),
        flags: [.write, .blocking],
        traits: .notInScriptsOfRedis70,
        routing: .firstReady,
        group: .list,
        since: "2.0.0",
        history: ["6.0.0": "`timeout` may have a fraction."],
        complexity: "O(N) where N is the number of keys",
        syntax: "<key:key>... <timeout:double>"
    ) { call throws(CommandError) in
        try popOrWait(call, at: .head)
    }

    static let brpop = Command(
        "brpop",
        "Removes and returns the last element of the first list that has any. Waits if all lists are empty.",
        arity: .atLeast(3),
        keys: .allButLast(from: 1, [.readWrite, .access, .delete]),
        flags: [.write, .blocking],
        traits: .notInScriptsOfRedis70,
        routing: .firstReady,
        group: .list,
        since: "2.0.0",
        history: ["6.0.0": "`timeout` may have a fraction."],
        complexity: "O(N) where N is the number of keys",
        syntax: "<key:key>... <timeout:double>"
    ) { call throws(CommandError) in
        try popOrWait(call, at: .tail)
    }

    private static func popOrWait(_ call: Call, at end: ListEnd) throws(CommandError) {
        let last = call.arguments.count - 1
        let deadline = try call.deadline(seconds: last)
        for index in 1..<last {
            let key = call.key(index)
            guard let list = try call.find(key, as: ListValue.self) else { continue }
            call.reply.array(2)
            call.reply.bulk(key.bytes)
            popOne(call, from: list, at: end, key)
            return call.propagate(end == .head ? "LPOP" : "RPOP", key)
        }
        if !call.waits(for: 1..<last, of: .list, until: deadline) { call.reply.nullArray() }
    }

    static let blmpop = Command(
        "blmpop",
        "Removes and returns elements of the first list that has any. Waits if all lists are empty.",
        arity: .atLeast(5),
        keys: .counted(at: 2, [.readWrite, .access, .delete]),
        flags: [.write, .blocking, .movableKeys],
        routing: .firstReady,
        group: .list,
        since: "7.0.0",
        complexity: "O(N+M) where N is the number of keys and M the number of removed elements",
        syntax: "<timeout:double> <numkeys:integer> <key:key>... where(LEFT | RIGHT) [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        let request = try PopRequest(call, keyCountAt: 2, ends: listEnds)
        let deadline = try call.deadline(seconds: 1)
        if try popFirstPresent(call, request) { return }
        if !call.waits(for: request.keys, of: .list, until: deadline) { call.reply.nullArray() }
    }

    static let blmove = Command(
        "blmove",
        "Moves an element from an end of one list to an end of another. Waits if there is none.",
        arity: .exactly(6),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom, .blocking],
        traits: [.notInScriptsOfRedis70, .movesElements],
        group: .list,
        since: "6.2.0",
        syntax: "<source:key> <destination:key> wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT) <timeout:double>"
    ) { call throws(CommandError) in
        let (source, target) = (try call.listEnd(3), try call.listEnd(4))
        try moveOrWait(call, from: source, to: target, timeoutAt: 5)
    }

    static let brpoplpush = Command(
        "brpoplpush",
        "Moves the last element of one list to the head of another. Waits if there is none.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom, .blocking],
        traits: [.notInScriptsOfRedis70, .movesElements],
        group: .list,
        since: "2.2.0",
        history: ["6.0.0": "`timeout` may have a fraction."],
        syntax: "<source:key> <destination:key> <timeout:double>"
    ) { call throws(CommandError) in
        try moveOrWait(call, from: .tail, to: .head, timeoutAt: 3)
    }

    private static func moveOrWait(
        _ call: Call,
        from source: ListEnd,
        to target: ListEnd,
        timeoutAt index: Int
    ) throws(CommandError) {
        let deadline = try call.deadline(seconds: index)
        if try move(call, from: source, to: target) {
            guard !call.recordsMoveInHalves else { return }
            // As in Redis, BRPOPLPUSH is recorded as RPOPLPUSH, not as LMOVE.
            guard call.command.name != "brpoplpush" else {
                return call.propagate("RPOPLPUSH", call.key(1), call.key(2))
            }
            return call.propagate("LMOVE", call.key(1), call.key(2), source.word, target.word)
        }
        if !call.waits(for: 1..<2, of: .list, until: deadline) { call.reply.null() }
    }
}

extension ListEnd {
    /// The name of this end in LMOVE.
    fileprivate var word: String { self == .head ? "LEFT" : "RIGHT" }
}
