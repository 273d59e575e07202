// Commands about the expiry of hash fields: HEXPIRE, HTTL, HPERSIST and their variants.

internal import ApusKeyspace
internal import ApusProtocol

extension HashCommands {
    static let hexpire = expiring(
        "hexpire",
        "Makes hash fields expire after a number of seconds.",
        syntax: """
            <key:key> <seconds:integer> [condition(NX | XX | GT | LT)]
            FIELDS fields{<numfields:integer> <field>...}
            """
    ) { call throws(CommandError) in
        try expire(call, .seconds)
    }

    static let hpexpire = expiring(
        "hpexpire",
        "Makes hash fields expire after a number of milliseconds.",
        syntax: """
            <key:key> <milliseconds:integer> [condition@9.0.0(NX | XX | GT | LT)]
            FIELDS fields{<numfields:integer#0> <field>...}
            """
    ) { call throws(CommandError) in
        try expire(call, .milliseconds)
    }

    static let hexpireat = expiring(
        "hexpireat",
        "Makes hash fields expire at a Unix time in seconds.",
        syntax: """
            <key:key> <unix-time-seconds:integer> [condition@9.0.0(NX | XX | GT | LT)]
            FIELDS fields{<numfields:integer#0> <field>...}
            """
    ) { call throws(CommandError) in
        try expire(call, .unixSeconds)
    }

    static let hpexpireat = expiring(
        "hpexpireat",
        "Makes hash fields expire at a Unix time in milliseconds.",
        syntax: """
            <key:key> <unix-time-milliseconds:integer> [condition@9.0.0(NX | XX | GT | LT)]
            FIELDS fields{<numfields:integer#0> <field>...}
            """
    ) { call throws(CommandError) in
        try expire(call, .unixMilliseconds)
    }

    /// Declares HEXPIRE or one of its variants.
    private static func expiring(
        _ name: String,
        _ summary: String,
        syntax: String,
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(6),
            keys: .one(at: 1, [.readWrite, .update]),
            flags: [.write, .fast],
            traits: .usesClock,
            group: .hash,
            since: "9.0.0",
            complexity: "O(N) where N is the number of fields given",
            syntax: syntax,
            body
        )
    }

    /// Runs HEXPIRE or a variant. `kind` is the meaning of its time argument.
    private static func expire(_ call: Call, _ kind: ExpiryClause.Kind) throws(CommandError) {
        let request = try FieldExpiryRequest(call, kind)
        let (time, condition, fields) = (request.time, request.condition, request.fields)
        let key = call.key(1)
        let hash = try call.find(key, as: HashValue.self)
        try call.requirePlace(time <= call.now || fields.positions.contains { hash?.find(call.arguments[$0]) != nil })
        guard let hash else { return call.replyOutcome(.noSuchField, times: fields.count) }
        call.reply.array(fields.count)
        var changed = ChangedFields(call)
        for index in fields.positions {
            let outcome = expire(call.arguments[index], of: hash, at: time, if: condition, call)
            if outcome == .set || outcome == .removed {
                changed.add(index)
                call.propagateExpiry(time, of: call.arguments[index], key)
            }
            call.reply.integer(outcome.rawValue)
        }
        call.didChange(changed, of: hash, key, ExpiryRule.at(time).fieldEvent(call))
    }

    private static func expire(
        _ field: Bytes,
        of hash: HashValue,
        at time: Int64,
        if condition: ExpiryCondition,
        _ call: Call
    ) -> FieldOutcome {
        guard let found = hash.find(field) else { return .noSuchField }
        guard condition.isMet(by: time, instead: found.expiry) else { return .refused }
        return call.expire(field, found, of: hash, at: time) ? .removed : .set
    }

    static let hpersist = Command(
        "hpersist",
        "Removes the expiry of hash fields.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .hash,
        since: "9.0.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: "<key:key> FIELDS fields{<numfields:integer#0> <field>...}"
    ) { call throws(CommandError) in
        let fields = try FieldList.afterKey(in: call)
        let key = call.key(1)
        guard let hash = try call.find(key, as: HashValue.self) else {
            return call.replyOutcome(.noSuchField, times: fields.count)
        }
        call.reply.array(fields.count)
        var changed = ChangedFields(call)
        for index in fields.positions {
            let field = call.arguments[index]
            guard let found = hash.find(field) else {
                call.reply.integer(FieldOutcome.noSuchField.rawValue)
                continue
            }
            guard found.expiry != nil else {
                call.reply.integer(FieldOutcome.noExpiry.rawValue)
                continue
            }
            hash.setExpiry(nil, of: field, found)
            changed.add(index)
            call.propagateExpiry(nil, of: field, key)
            call.reply.integer(FieldOutcome.set.rawValue)
        }
        call.didChange(changed, of: hash, key, "hpersist")
    }

    // MARK: Reading the expiry

    static let httl = ttlCommand(
        "httl",
        "Returns the remaining lifetime of hash fields in seconds."
    ) { call throws(CommandError) in
        try replyExpiry(call, inSeconds: true, from: call.now)
    }

    static let hpttl = ttlCommand(
        "hpttl",
        "Returns the remaining lifetime of hash fields in milliseconds."
    ) { call throws(CommandError) in
        try replyExpiry(call, inSeconds: false, from: call.now)
    }

    static let hexpiretime = ttlCommand(
        "hexpiretime",
        "Returns when hash fields expire, as a Unix time in seconds."
    ) { call throws(CommandError) in
        try replyExpiry(call, inSeconds: true, from: 0)
    }

    static let hpexpiretime = ttlCommand(
        "hpexpiretime",
        "Returns when hash fields expire, as a Unix time in milliseconds."
    ) { call throws(CommandError) in
        try replyExpiry(call, inSeconds: false, from: 0)
    }

    /// Declares HTTL or one of its variants.
    private static func ttlCommand(_ name: String, _ summary: String, _ body: @escaping Command.Body) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(5),
            keys: .one(at: 1, [.readOnly, .access]),
            flags: [.readonly, .fast],
            traits: .usesClock,
            group: .hash,
            since: "9.0.0",
            complexity: "O(N) where N is the number of fields given",
            syntax: "<key:key> FIELDS fields{<numfields:integer#0> <field>...}",
            body
        )
    }

    private static func replyExpiry(_ call: Call, inSeconds: Bool, from origin: Int64) throws(CommandError) {
        let fields = try FieldList.afterKey(in: call, orThrow: .syntax)
        let hash = try call.read(call.key(1), as: HashValue.self)
        call.reply.array(fields.count)
        for index in fields.positions {
            guard let found = hash?.find(call.arguments[index]) else {
                call.reply.integer(FieldOutcome.noSuchField.rawValue)
                continue
            }
            guard let expiry = found.expiry else {
                call.reply.integer(FieldOutcome.noExpiry.rawValue)
                continue
            }
            // Redis rounds up, and Valkey to the nearest second.
            let rounding: Int64 = inSeconds && call.followsRedis88 && expiry < .max - 1000 ? 499 : 0
            call.reply.time(expiry + rounding, inSeconds: inSeconds, from: origin)
        }
    }
}

/// The reply for one field or member.
enum FieldOutcome: Int {
    case noSuchField = -2
    case noExpiry = -1
    /// The condition is not met.
    case refused = 0
    case set = 1
    /// The time has passed, so the field was removed.
    case removed = 2
}

extension ExpiryRule {
    /// The name of the event when fields of a hash get this expiry.
    func fieldEvent(_ call: Call) -> StaticString {
        guard case .at(let time) = self else { return "hpersist" }
        return call.isPast(time) ? call.eventOfPastExpiry : "hexpire"
    }
}

extension Call {
    /// The name of the event when a command removes fields because it gives them an expiry in the past.
    var eventOfPastExpiry: StaticString { followsRedis88 ? "hdel" : "hexpired" }

    func replyOutcome(_ outcome: FieldOutcome, times count: Int) {
        reply.array(count)
        for _ in 0..<count { reply.integer(outcome.rawValue) }
    }

    /// Sets the expiry of `field` to `time` in Unix milliseconds, or removes the field if `isPast(time)`. `found` is
    /// the result of looking up the field.
    ///
    /// - Returns: whether the field was removed.
    func expire(_ field: Bytes, _ found: HashValue.Found, of hash: HashValue, at time: Int64) -> Bool {
        guard isPast(time) else {
            hash.setExpiry(time, of: field, found)
            return false
        }
        hash.remove(found)
        return true
    }

    /// Records that `field` expires at `time`, which may have passed, or never if `time` is nil.
    func propagateExpiry(_ time: Int64?, of field: Bytes, _ key: Key) {
        guard let time else { return propagate("HPERSIST", key, "FIELDS", 1, field) }
        guard isPast(time) else { return propagate("HPEXPIREAT", key, time, "FIELDS", 1, field) }
        propagate("HDEL", key, field)
    }

    /// Propagates the new value and expiry of `field` as HSET or HSETEX. The original command could have another effect
    /// on a replica, because a replica keeps expired fields until the primary removes them.
    func propagateField(_ field: Bytes, of hash: HashValue, _ key: Key) {
        guard isRecorded, let found = hash.findIncludingExpired(field) else { return }
        guard let expiry = found.expiry else { return propagate("HSET", key, field, found.value) }
        propagate("HSETEX", key, "PXAT", expiry, "FIELDS", 1, field, found.value)
    }

    /// Whether a field that expires at `time` must be removed at once. It is false while the node keeps expired data,
    /// for example on a replica and during the replay of the append-only file.
    func isPast(_ time: Int64) -> Bool { time <= keyspace.now && keyspace.lazyExpiry == .remove }
}
