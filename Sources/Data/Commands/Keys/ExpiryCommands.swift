// Commands about the expiry of keys: EXPIRE, TTL, PERSIST and their variants.

internal import ApusKeyspace
internal import ApusProtocol

extension KeyCommands {
    static let expire = expiring(
        "expire",
        "Makes a key expire after a number of seconds.",
        since: "1.0.0",
        time: "<seconds:integer>"
    ) { call throws(CommandError) in
        try expire(call, inSeconds: true, from: call.now)
    }

    static let pexpire = expiring(
        "pexpire",
        "Makes a key expire after a number of milliseconds.",
        since: "2.6.0",
        time: "<milliseconds:integer>"
    ) { call throws(CommandError) in
        try expire(call, inSeconds: false, from: call.now)
    }

    static let expireat = expiring(
        "expireat",
        "Makes a key expire at a Unix time in seconds.",
        since: "1.2.0",
        time: "<unix-time-seconds:unix-time>"
    ) { call throws(CommandError) in
        try expire(call, inSeconds: true, from: 0)
    }

    static let pexpireat = expiring(
        "pexpireat",
        "Makes a key expire at a Unix time in milliseconds.",
        since: "2.6.0",
        time: "<unix-time-milliseconds:unix-time>"
    ) { call throws(CommandError) in
        try expire(call, inSeconds: false, from: 0)
    }

    /// Declares EXPIRE or one of its variants, which differ in the meaning of `time`.
    private static func expiring(
        _ name: String,
        _ summary: String,
        since: String,
        time: String,
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(3),
            keys: .one(at: 1, [.readWrite, .update]),
            flags: [.write, .fast],
            traits: [.ignoresValues, .usesClock, .isDeterministic],
            group: .generic,
            since: since,
            history: ["7.0.0": "Takes `NX`, `XX`, `GT` and `LT`."],
            syntax: "<key:key> \(time) [condition@7.0.0(NX | XX | GT | LT)]",
            body
        )
    }

    /// Runs EXPIRE or a variant. The time argument counts from `origin`, in Unix milliseconds: now, or 0.
    private static func expire(_ call: Call, inSeconds: Bool, from origin: Int64) throws(CommandError) {
        let condition = try ExpiryCondition(call.arguments, in: 3..<call.arguments.count)
        let time = try expiryTime(call.integer(2), inSeconds: inSeconds, from: origin)

        let key = call.key(1)
        guard let entry = call.lookUpKey(key), condition.isMet(by: time, instead: entry.expiry) else {
            return call.storeNothing(0)
        }
        call.expire(key, at: time)
        call.reply.integer(1)
    }

    static let persist = Command(
        "persist",
        "Removes the expiry of a key.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        traits: .ignoresValues,
        group: .generic,
        since: "2.2.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let entry = call.lookUpKey(key), entry.hasExpiry else { return call.reply.integer(0) }
        call.keyspace(of: key).setExpiry(nil, of: key, in: call.database)
        call.didChange(key, .generic("persist"))
        call.reply.integer(1)
    }

    // MARK: Reading the expiry

    static let ttl = ttlCommand(
        "ttl",
        "Returns the remaining lifetime of a key in seconds.",
        since: "1.0.0",
        history: historyOfTTL,
        tips: ["nondeterministic_output"]
    ) { call throws(CommandError) in
        replyExpiry(call, inSeconds: true, from: call.now)
    }

    static let pttl = ttlCommand(
        "pttl",
        "Returns the remaining lifetime of a key in milliseconds.",
        since: "2.6.0",
        history: historyOfTTL,
        tips: ["nondeterministic_output"]
    ) { call throws(CommandError) in
        replyExpiry(call, inSeconds: false, from: call.now)
    }

    private static let historyOfTTL: Command.History = ["2.8.0": "Returns -2 if the key does not exist."]

    static let expiretime = ttlCommand(
        "expiretime",
        "Returns when a key expires, as a Unix time in seconds.",
        since: "7.0.0"
    ) { call throws(CommandError) in
        replyExpiry(call, inSeconds: true, from: 0)
    }

    static let pexpiretime = ttlCommand(
        "pexpiretime",
        "Returns when a key expires, as a Unix time in milliseconds.",
        since: "7.0.0"
    ) { call throws(CommandError) in
        replyExpiry(call, inSeconds: false, from: 0)
    }

    /// Declares TTL or one of its variants.
    private static func ttlCommand(
        _ name: String,
        _ summary: String,
        since: String,
        history: Command.History = [:],
        tips: [StaticString] = [],
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: .exactly(2),
            keys: .one(at: 1, [.readOnly, .access]),
            flags: [.readonly, .fast],
            traits: [.ignoresValues, .usesClock],
            group: .generic,
            since: since,
            history: history,
            tips: tips,
            syntax: "<key:key>",
            body
        )
    }

    /// Replies with the expiry; -2 if the key does not exist, -1 if it does not expire.
    private static func replyExpiry(_ call: Call, inSeconds: Bool, from origin: Int64) {
        guard let entry = call.peek(call.key(1)) else { return call.reply.integer(-2) }
        guard let expiry = entry.expiry else { return call.reply.integer(-1) }
        call.reply.time(expiry, inSeconds: inSeconds, from: origin)
    }
}

/// The options of EXPIRE and its variants: conditions for the change.
struct ExpiryCondition: OptionSet {
    let rawValue: Int
    /// The key or field has no expiry.
    static let isMissing = ExpiryCondition(rawValue: 1)
    /// The key or field has an expiry.
    static let isPresent = ExpiryCondition(rawValue: 2)
    /// The new expiry is later. A missing expiry counts as later than any time.
    static let isLater = ExpiryCondition(rawValue: 4)
    /// The new expiry is earlier.
    static let isEarlier = ExpiryCondition(rawValue: 8)

    init(rawValue: Int) { self.rawValue = rawValue }

    /// Parses the arguments at `positions`.
    init(_ arguments: Arguments, in positions: Range<Int>) throws(CommandError) {
        self = []
        for index in positions {
            let word = arguments[index]
            if word.isWord("NX") {
                insert(.isMissing)
            } else if word.isWord("XX") {
                insert(.isPresent)
            } else if word.isWord("GT") {
                insert(.isLater)
            } else if word.isWord("LT") {
                insert(.isEarlier)
            } else {
                throw .unsupportedOption(at: index)
            }
        }
        guard !contains(.isMissing) || self == .isMissing else {
            throw .text("ERR NX and XX, GT or LT options at the same time are not compatible")
        }
        guard !isSuperset(of: [.isLater, .isEarlier]) else {
            throw .text("ERR GT and LT options at the same time are not compatible")
        }
    }

    func isMet(by time: Int64, instead present: Int64?) -> Bool {
        if contains(.isMissing), present != nil { return false }
        if contains(.isPresent), present == nil { return false }
        if contains(.isLater), time <= present ?? .max { return false }
        if contains(.isEarlier), let present, time >= present { return false }
        return true
    }
}

extension ReplyBuffer {
    /// Replies with the time from `origin`, which is now or 0, to `expiry`. Both are in Unix milliseconds.
    func time(_ expiry: Int64, inSeconds: Bool, from origin: Int64) {
        let milliseconds = expiry > origin ? expiry - origin : 0  // RESTORE can store a negative expiry
        guard inSeconds else { return integer(milliseconds) }
        // Rounds to the nearest second. Adding half a second first could overflow.
        integer(milliseconds / 1000 + (milliseconds % 1000 >= 500 ? 1 : 0))
    }
}

extension Call {
    /// Sets the expiry of `key`, which must exist, to `time` in Unix milliseconds. If that time has passed and the node
    /// removes expired keys, the key is removed instead. The caller must not use an `Entry` of the key afterwards.
    func expire(_ key: Key, at time: Int64) {
        let keyspace = keyspace(of: key)
        // On a replica and during the replay of the append-only file, an expired key stays until a DEL arrives.
        if time <= keyspace.now, keyspace.lazyExpiry == .remove {
            keyspace.remove(key, in: database)
            effects?.noteLocalResult()
            propagate("DEL", key)
            didChange(key, .deleted)
        } else {
            keyspace.setExpiry(time, of: key, in: database)
            propagate("PEXPIREAT", key, time)
            didChange(key, .expirySet)
        }
    }
}
