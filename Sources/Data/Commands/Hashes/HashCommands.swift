// Hash commands that set, get and delete fields.

internal import ApusKeyspace
internal import ApusProtocol

public enum HashCommands {
    public static let all = [
        hset, hsetnx, hmset, hdel, hget, hmget, hgetall, hkeys, hvals, hlen, hexists, hstrlen,
        hincrby, hincrbyfloat, hscan, hrandfield,
        hsetex, hgetex, hgetdel, hexpire, hpexpire, hexpireat, hpexpireat, hpersist,
        httl, hpttl, hexpiretime, hpexpiretime,
    ]

    // MARK: Changing

    static let hset = Command(
        "hset",
        "Sets fields of a hash.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        element: 2,
        flags: [.write, .denyoom, .fast],
        group: .hash,
        since: "2.0.0",
        history: ["4.0.0": "Takes several fields with their values."],
        complexity: "O(1) for each field, so O(N) for N of them",
        syntax: "<key:key> data{<field> <value>}..."
    ) { call throws(CommandError) in
        call.reply.integer(try set(call))
    }

    static let hmset = Command(
        "hmset",
        "Sets fields of a hash, like HSET.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .update]),
        element: 2,
        flags: [.write, .denyoom, .fast],
        group: .hash,
        since: "2.0.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: "<key:key> data{<field> <value>}..."
    ) { call throws(CommandError) in
        _ = try set(call)
        call.reply.ok()
    }

    /// Sets the alternating fields and values after the key. Returns the number of new fields.
    @inline(__always)
    private static func set(_ call: Call) throws(CommandError) -> Int {
        let count = call.arguments.count
        guard count % 2 == 0 else { throw .wrongArity }
        let key = call.key(1)
        let hash = try call.findOrMake(key, as: HashValue.self)
        if count > 4 { hash.prepare(for: (count - 2) / 2) }
        var added = 0
        for index in stride(from: 2, to: count, by: 2)
        where hash.set(call.arguments[index], to: call.arguments[index + 1]) { added += 1 }
        call.didChange(hash, key, "hset", fields: Array(stride(from: 2, to: count, by: 2)))
        return added
    }

    static let hsetnx = Command(
        "hsetnx",
        "Sets a hash field if it does not exist.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .insert]),
        element: 2,
        flags: [.write, .denyoom, .fast],
        group: .hash,
        since: "2.0.0",
        syntax: "<key:key> <field> <value>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let hash = try call.findOrMake(key, as: HashValue.self)
        guard hash.find(call.arguments[2]) == nil else { return call.storeNothing(0) }
        hash.set(call.arguments[2], to: call.arguments[3])
        call.didChange(hash, key, "hset", fields: [2])
        call.propagateField(call.arguments[2], of: hash, key)
        call.reply.integer(1)
    }

    static let hdel = Command(
        "hdel",
        "Deletes fields of a hash.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        element: 2,
        flags: [.write, .fast],
        group: .hash,
        since: "2.0.0",
        history: ["2.4.0": "Takes several fields."],
        complexity: "O(N) where N is the number of fields given",
        syntax: "<key:key> <field>..."
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let hash = try call.find(key, as: HashValue.self) else { return call.reply.integer(0) }
        var removed = ChangedFields(call)
        call.propagating("HDEL", key) { effect in
            for index in 2..<call.arguments.count {
                guard let found = hash.find(call.arguments[index]) else { continue }
                hash.remove(found)
                effect.add(call.arguments[index])
                removed.add(index)
            }
        }
        call.didChange(removed, of: hash, key, "hdel")
        call.reply.integer(removed.count)
    }

    // MARK: Reading single fields

    static let hget = Command(
        "hget",
        "Returns the value of one hash field.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        element: 2,
        flags: [.readonly, .fast],
        group: .hash,
        since: "2.0.0",
        syntax: "<key:key> <field>"
    ) { call throws(CommandError) in
        let hash = try call.read(call.key(1), as: HashValue.self)
        guard let found = hash?.find(call.arguments[2]) else { return call.reply.null() }
        call.reply.bulk(found.value)
    }

    static let hmget = Command(
        "hmget",
        "Returns the values of several hash fields.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .hash,
        since: "2.0.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: "<key:key> <field>..."
    ) { call throws(CommandError) in
        let hash = try call.read(call.key(1), as: HashValue.self)
        call.reply.array(call.arguments.count - 2)
        for index in 2..<call.arguments.count { call.replyValue(of: hash?.find(call.arguments[index])) }
    }

    static let hexists = Command(
        "hexists",
        "Checks whether a hash has a field.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly]),
        element: 2,
        flags: [.readonly, .fast],
        group: .hash,
        since: "2.0.0",
        syntax: "<key:key> <field>"
    ) { call throws(CommandError) in
        let hash = try call.read(call.key(1), as: HashValue.self)
        call.reply.integer(hash?.find(call.arguments[2]) == nil ? 0 : 1)
    }

    static let hstrlen = Command(
        "hstrlen",
        "Returns the length of a hash field's value in bytes.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly]),
        element: 2,
        flags: [.readonly, .fast],
        group: .hash,
        since: "3.2.0",
        syntax: "<key:key> <field>"
    ) { call throws(CommandError) in
        let hash = try call.read(call.key(1), as: HashValue.self)
        call.reply.integer(hash?.find(call.arguments[2])?.value.byteCount ?? 0)
    }

    // MARK: Reading the whole hash

    static let hlen = Command(
        "hlen",
        "Returns how many fields a hash has.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        group: .hash,
        since: "2.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.read(call.key(1), as: HashValue.self)?.count ?? 0)
    }

    static let hgetall = Command(
        "hgetall",
        "Returns every field of a hash with its value.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .hash,
        since: "2.0.0",
        complexity: "O(N) where N is the number of fields",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let hash = try call.read(call.key(1), as: HashValue.self) else { return call.reply.map(0) }
        try call.prepareToVisit(hash.count)
        call.reply.map(hash.unexpiredCount)
        hash.forEach { field, value in
            call.reply.bulk(field)
            call.reply.bulk(value)
            return true
        }
    }

    static let hkeys = Command(
        "hkeys",
        "Returns the names of all fields of a hash.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .hash,
        since: "2.0.0",
        complexity: "O(N) where N is the number of fields",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        try replyAll(call) { field, _ in field }
    }

    static let hvals = Command(
        "hvals",
        "Returns the values of all fields of a hash.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .hash,
        since: "2.0.0",
        complexity: "O(N) where N is the number of fields",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        try replyAll(call) { _, value in value }
    }

    /// Replies with all fields (HKEYS) or all values (HVALS). `part` selects which.
    @inline(__always)
    private static func replyAll(
        _ call: Call,
        _ part: (_ field: StringValue, _ value: StringValue) -> StringValue
    ) throws(CommandError) {
        guard let hash = try call.read(call.key(1), as: HashValue.self) else { return call.reply.array(0) }
        try call.prepareToVisit(hash.count)
        call.reply.array(hash.unexpiredCount)
        hash.forEach { field, value in
            call.reply.bulk(part(field, value))
            return true
        }
    }
}

extension Call {
    /// Replies with the value of a field, or null if the field does not exist.
    func replyValue(of found: HashValue.Found?) {
        if let found { reply.bulk(found.value) } else { reply.null() }
    }
}
