// Commands that get, set or delete the whole string of one key: GET, SET and their variants.

internal import ApusKeyspace
internal import ApusProtocol

public enum StringCommands {
    public static let all = [
        get, set, setnx, setex, psetex, getset, getdel, getex, delifeq, delex, digest,
        append, strlen, setrange, getrange, substr,
        incr, decr, incrby, decrby, incrbyfloat, increx,
        mget, mset, msetnx, msetex, lcs,
    ]

    static let get = Command(
        "get",
        "Returns the string at a key.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let entry = call.read(key) else { return call.reply.null() }
        guard entry.isString else { throw .wrongType }
        call.replyAlone(entry.string)
    }

    static let set = Command(
        "set",
        "Sets the string at a key.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .access, .update, .variableFlags], ofCall: accessOfSet),
        flags: [.write, .denyoom],
        traits: [.readsValueByOption, .usesClock, .isDeterministic],
        group: .string,
        since: "1.0.0",
        history: [
            "2.6.12": "Takes `EX`, `PX`, `NX` and `XX`.",
            "6.0.0": "Takes `KEEPTTL`.",
            "6.2.0": "Takes `GET`, `EXAT` and `PXAT`.",
            "7.0.0": "`NX` and `GET` can be combined.",
            "8.1.0": "Takes `IFEQ`.",
            "8.4.0": "Takes `IFNE`, `IFDEQ` and `IFDNE`.",
        ],
        syntax: """
            <key:key> <value> [condition(NX@2.6.12 | XX@2.6.12 | IFEQ <comparison-value@8.1.0> |
            IFNE <ifne-value@8.4.0> | IFDEQ <ifdeq-digest@8.4.0> | IFDNE <ifdne-digest@8.4.0>)] [GET@6.2.0]
            [expiration(EX <seconds:integer@2.6.12> | PX <milliseconds:integer@2.6.12> |
            EXAT <unix-time-seconds:unix-time@6.2.0> | PXAT <unix-time-milliseconds:unix-time@6.2.0> | KEEPTTL@6.0.0)]
            """,
        isQuick: true
    ) { call throws(CommandError) in
        guard call.arguments.count == 3 else { return try setWithOptions(call) }
        let key = call.key(1)
        call.set(key, to: call.arguments[2])
        call.reply.ok()
    }

    /// Returns how a call of SET accesses its key. Read permission is needed only with GET, which returns the old
    /// value.
    private static func accessOfSet(_ arguments: Arguments) -> KeySpecification.Access {
        for index in stride(from: 3, to: arguments.count, by: 1) where arguments[index].isWord("GET") {
            return [.readWrite, .access, .update]
        }
        return [.overwrite, .update]
    }

    @inline(never)
    private static func setWithOptions(_ call: Call) throws(CommandError) {
        let followsRedis88 = call.followsRedis88
        let forms: StringOptions.AcceptedOptions =
            followsRedis88 ? .ordersOfRedis : call.host.isReplaying ? .replayed : []
        let options = try StringOptions(call.arguments, from: 3, accepting: forms.union(.set))
        let expiry = try options.lifetime.expiryRule(call)
        let key = call.key(1)

        if options.looksAtPrevious {
            let entry =
                options.returnsPrevious
                ? call.read(key) : options.comparesValue ? call.lookUp(key) : call.lookUpKey(key)
            if let entry, options.returnsPrevious, !entry.isString { throw .wrongType }
            let isMet = try options.isMet(by: entry, call.arguments)
            if options.returnsPrevious {
                if let entry { call.reply.bulk(entry.string) } else { call.reply.null() }
            }
            guard isMet else {
                if !options.returnsPrevious { call.storeNothing(nil) }
                return
            }
        }
        if followsRedis88, case .at(let time) = expiry, call.isPast(time) {
            if call.lookUpKey(key) != nil { call.expire(key, at: time) }
        } else {
            call.set(key, to: call.arguments[2], expiry: expiry)
            call.propagateString(key, call.arguments[2], expiry)
        }
        if !options.returnsPrevious { call.reply.ok() }
    }

    static let setnx = Command(
        "setnx",
        "Sets the string at a key if the key does not exist.",
        arity: .exactly(3),
        keys: .one(at: 1, [.overwrite, .insert]),
        flags: [.write, .denyoom, .fast],
        traits: .ignoresValues,
        group: .string,
        since: "1.0.0",
        syntax: "<key:key> <value>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard call.lookUpKey(key) == nil else { return call.storeNothing(0) }
        call.set(key, to: call.arguments[2])
        call.reply.integer(1)
    }

    static let setex = Command(
        "setex",
        "Sets the string at a key, which expires after a number of seconds.",
        arity: .exactly(4),
        keys: .one(at: 1, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: [.ignoresValues, .usesClock, .isDeterministic],
        group: .string,
        since: "2.0.0",
        syntax: "<key:key> <seconds:integer> <value>",
        isQuick: true
    ) { call throws(CommandError) in
        try setExpiring(call, .seconds)
    }

    static let psetex = Command(
        "psetex",
        "Sets the string at a key, which expires after a number of milliseconds.",
        arity: .exactly(4),
        keys: .one(at: 1, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: [.ignoresValues, .usesClock, .isDeterministic],
        group: .string,
        since: "2.6.0",
        syntax: "<key:key> <milliseconds:integer> <value>",
        isQuick: true
    ) { call throws(CommandError) in
        try setExpiring(call, .milliseconds)
    }

    private static func setExpiring(_ call: Call, _ kind: ExpiryClause.Kind) throws(CommandError) {
        let expiry = try ExpiryClause(kind, at: 2).time(call)
        let key = call.key(1)
        call.set(key, to: call.arguments[3], expiry: .at(expiry))
        call.propagateString(key, call.arguments[3], .at(expiry))
        call.reply.ok()
    }

    static let getset = Command(
        "getset",
        "Sets the string at a key and returns the old one.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "1.0.0",
        syntax: "<key:key> <value>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        if let entry = call.read(key) {
            guard entry.isString else { throw .wrongType }
            call.replyAlone(entry.string)
        } else {
            call.reply.null()
        }
        call.set(key, to: call.arguments[2])
        call.propagate("SET", key, call.arguments[2])
    }

    static let getdel = Command(
        "getdel",
        "Returns the string at a key and deletes the key.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        flags: [.write, .fast],
        group: .string,
        since: "6.2.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let entry = call.read(key) else { return call.reply.null() }
        guard entry.isString else { throw .wrongType }
        call.replyAlone(entry.string)
        call.keyspace(of: key).remove(key, in: call.database)
        call.didChange(key, .deleted)
        call.propagate("DEL", key)
    }

    static let getex = Command(
        "getex",
        "Returns the string at a key and sets or removes its expiry.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .fast],
        traits: [.usesClock, .isDeterministic],
        group: .string,
        since: "6.2.0",
        syntax: """
            <key:key> [expiration(EX <seconds:integer> | PX <milliseconds:integer> |
            EXAT <unix-time-seconds:unix-time> | PXAT <unix-time-milliseconds:unix-time> | PERSIST)]
            """
    ) { call throws(CommandError) in
        let options = try StringOptions(call.arguments, from: 2, accepting: .getex)
        // Valkey checks the time before the key, and Redis after it.
        if !call.followsRedis88 { _ = try options.lifetime.expiryRule(call) }
        let key = call.key(1)
        guard let entry = call.read(key) else { return call.reply.null() }
        guard entry.isString else { throw .wrongType }
        let rule = try options.lifetime.expiryRule(call)
        call.replyAlone(entry.string)
        if case .at(let expiry) = rule {
            call.expire(key, at: expiry)
        } else if case .persistent = options.lifetime, entry.hasExpiry {
            call.keyspace(of: key).setExpiry(nil, of: key, in: call.database)
            call.didChange(key, .generic("persist"))
            call.propagate("PERSIST", key)
        }
    }
}

extension Call {
    /// Makes a string the whole reply. A long one may leave at once, so the command must not fail afterwards.
    @inline(__always)
    fileprivate func replyAlone(_ string: StringValue) {
        if case .bytes(let bytes) = string, bytes.count >= 32 << 10 { return host.reply(long: bytes, to: reply) }
        reply.bulk(string)
    }
}

extension ReplyBuffer {
    @inline(__always)
    func bulk(_ string: StringValue) {
        switch string {
        case .bytes(let bytes): bulk(bytes)
        case .integer(let number): bulk(number)
        }
    }
}

extension StringValue {
    func isEqual(to other: Bytes) -> Bool { withBytes { $0.isEqual(to: other) } }
}
