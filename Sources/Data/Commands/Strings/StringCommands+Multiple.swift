// Commands that get or set the strings of several keys: MGET, MSET, MSETNX and MSETEX.

internal import ApusKeyspace
internal import ApusProtocol

extension StringCommands {
    static let mget = Command(
        "mget",
        "Returns the strings of several keys.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        routing: .split(.inKeyOrder),
        group: .string,
        since: "1.0.0",
        complexity: "O(N) where N is the number of keys",
        tips: ["request_policy:multi_shard"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        call.reply.array(call.arguments.count - 1)
        call.forEachKey(in: 1..<call.arguments.count) { key, _ in
            // A key with a value of another type counts as missing.
            if let entry = call.read(key), entry.isString {
                call.reply.bulk(entry.string)
            } else {
                call.reply.null()
            }
        }
    }

    static let mset = Command(
        "mset",
        "Sets the strings of several keys.",
        arity: .atLeast(3),
        keys: .all(from: 1, step: 2, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: .ignoresValues,
        routing: .split(.agreement),
        group: .string,
        since: "1.0.1",
        complexity: "O(N) where N is the number of keys",
        tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
        syntax: "data{<key:key> <value>}..."
    ) { call throws(CommandError) in
        guard call.arguments.count % 2 == 1 else { throw .wrongArity }
        setPairs(call, 1..<call.arguments.count, expiry: .discard)
        call.reply.ok()
    }

    static let msetnx = Command(
        "msetnx",
        "Sets the strings of several keys if none of the keys exists.",
        arity: .atLeast(3),
        keys: .all(from: 1, step: 2, [.overwrite, .insert]),
        flags: [.write, .denyoom],
        traits: .ignoresValues,
        group: .string,
        since: "1.0.1",
        complexity: "O(N) where N is the number of keys",
        syntax: "data{<key:key> <value>}..."
    ) { call throws(CommandError) in
        guard call.arguments.count % 2 == 1 else { throw .wrongArity }
        for index in stride(from: 1, to: call.arguments.count, by: 2) {
            guard call.lookUpKey(call.key(index)) == nil else { return call.storeNothing(0) }
        }
        setPairs(call, 1..<call.arguments.count, expiry: .discard)
        call.reply.integer(1)
    }

    static let msetex = Command(
        "msetex",
        "Sets the strings of several keys, with optional conditions and an expiry.",
        arity: .atLeast(4),
        keys: .counted(at: 1, step: 2, [.overwrite, .update]),
        flags: [.write, .denyoom, .movableKeys],
        traits: [.hasConditionAfterKeys, .ignoresValues, .usesClock, .isDeterministic],
        routing: .split(.agreement),
        group: .string,
        since: "9.1.0",
        complexity: "O(N) where N is the number of keys",
        tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
        syntax: """
            <numkeys:integer> data{<key:key> <value>}... [condition(NX | XX)] [expiration(EX <seconds:integer> |
            PX <milliseconds:integer> | EXAT <unix-time-seconds:unix-time> | PXAT <unix-time-milliseconds:unix-time> |
            KEEPTTL)]
            """
    ) { call throws(CommandError) in
        guard let count = parseInteger(call.arguments[1]), (1...Int64(Int32.max)).contains(count) else {
            throw .text(call.followsRedis88 ? "ERR invalid numkeys value" : "ERR invalid numkeys value or out of range")
        }
        let end = 2 + 2 * Int(count)
        guard end <= call.arguments.count else {
            throw call.followsRedis88 ? .text("ERR wrong number of key-value pairs") : .syntax
        }
        let options = try StringOptions(call.arguments, from: end, accepting: .msetex)
        let expiry = try options.lifetime.expiryRule(call)
        for index in stride(from: 2, to: end, by: 2) where options.looksAtPrevious {
            guard try options.isMet(by: call.lookUpKey(call.key(index)), call.arguments) else {
                // With a past time, Redis and Valkey can send the deletion of a repeated key before the command.
                if case .at(let time) = expiry, time <= call.now { return call.reply.integer(0) }
                return call.storeNothing(0)
            }
        }
        setPairs(call, 2..<end, expiry: expiry)
        for index in stride(from: 2, to: end, by: 2) where call.isRecorded {
            call.propagateString(call.key(index), call.arguments[index + 1], expiry)
        }
        call.reply.integer(1)
    }

    /// Sets the alternating keys and values in `range`. If a key occurs twice, its last value wins.
    private static func setPairs(_ call: Call, _ range: Range<Int>, expiry: ExpiryRule) {
        call.forEachKey(in: range, step: 2) { key, index in
            call.set(key, to: call.arguments[index + 1], expiry: expiry)
        }
    }
}
