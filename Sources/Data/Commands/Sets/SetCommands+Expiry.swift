// Commands about the expiry of set members: SADDEX, SEXPIRE, STTL, SPERSIST and their variants.

internal import ApusKeyspace
internal import ApusProtocol

extension SetCommands {
    static let aboutExpiry = [
        saddex, spersist,
        expiring("sexpire", "Makes set members expire after a number of seconds.", "seconds", .seconds),
        expiring("spexpire", "Makes set members expire after a number of milliseconds.", "milliseconds", .milliseconds),
        expiring("sexpireat", "Makes set members expire at a Unix time in seconds.", "unix-time-seconds", .unixSeconds),
        expiring(
            "spexpireat",
            "Makes set members expire at a Unix time in milliseconds.",
            "unix-time-milliseconds",
            .unixMilliseconds
        ),
        reading("sttl", "Returns the remaining lifetime of set members in seconds.", .seconds),
        reading("spttl", "Returns the remaining lifetime of set members in milliseconds.", .milliseconds),
        reading("sexpiretime", "Returns when set members expire, as a Unix time in seconds.", .unixSeconds),
        reading("spexpiretime", "Returns when set members expire, as a Unix time in milliseconds.", .unixMilliseconds),
    ]

    private static let memberSyntax = "MEMBERS members{<nummembers:integer> <member>...}"
    private static let memberComplexity = "O(N) where N is the number of members given"

    private static let saddex = Command(
        "saddex",
        "Adds members to a set, and sets their expiry.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        traits: .usesClock,
        group: .set,
        since: "8.12.0",
        complexity: memberComplexity,
        syntax: """
            <key:key> [condition(MNX | MXX)] [expiration(EX <seconds:integer> | PX <milliseconds:integer> |
            EXAT <unix-time-seconds:unix-time> | PXAT <unix-time-milliseconds:unix-time> | KEEPTTL)] \(memberSyntax)
            """
    ) { call throws(CommandError) in
        let (options, members) = try FieldOptions.parseForMembers(call)
        let (key, rule) = (call.key(1), try options.lifetime.expiryRule(call, least: 0))
        let time: Int64? = if case .at(let time) = rule { time } else { nil }
        if time != nil { try call.requireUpgradedCluster() }
        let found = try call.find(key, as: SetValue.self)
        // The primary has tested the condition, and a replica still has the members that had expired there.
        guard
            call.host.isReplaying
                || members.positions.allSatisfy({
                    options.fieldCondition.isMet(found?.contains(call.arguments[$0]) == true)
                }),
            found != nil || time.map(call.isPast) != true
        else { return call.reply.integer(0) }
        let set = found ?? call.make(key, as: SetValue.self)
        set.prepare(for: members.count, beginningWith: call.arguments[members.wordIndex + 2])
        var changes = MemberChanges(of: set, key, expiry: time, call)
        for index in members.positions {
            let former = set.find(call.arguments[index])
            if case .keep = rule, former != nil { continue }
            if changes.removes ? former != nil : former == nil || former?.expiry != time {
                changes.apply(toMemberAt: index)
            }
        }
        changes.report(.set("sadd"), then: time == nil ? nil : .set("sexpire"))
        call.reply.integer(min(1, changes.count))
    }

    /// Declares SEXPIRE or a variant. `kind` is the meaning of its time.
    private static func expiring(_ name: String, _ summary: String, _ time: String, _ kind: ExpiryClause.Kind)
        -> Command
    {
        Command(
            name,
            summary,
            arity: .atLeast(6),
            keys: .one(at: 1, [.readWrite, .update]),
            flags: [.write, .fast],
            traits: .usesClock,
            group: .set,
            since: "8.12.0",
            complexity: memberComplexity,
            syntax: "<key:key> <\(time):integer> [condition(NX | XX | GT | LT)] \(memberSyntax)"
        ) { call throws(CommandError) in
            let request = try FieldExpiryRequest(call, kind, .members)
            try call.requireUpgradedCluster()
            try call.requirePlace(request.time <= call.now || call.type(of: call.key(1)) != nil)
            try setExpiry(request.time, of: request.fields, .set("sexpire"), call) { former in
                request.condition.isMet(by: request.time, instead: former) ? nil : .refused
            }
        }
    }

    private static let spersist = Command(
        "spersist",
        "Removes the expiry of set members.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .set,
        since: "8.12.0",
        complexity: memberComplexity,
        syntax: "<key:key> \(memberSyntax)"
    ) { call throws(CommandError) in
        try setExpiry(nil, of: try FieldList.afterKey(in: call, .members), .set("spersist"), call) { former in
            former == nil ? .noExpiry : nil
        }
    }

    /// - Parameter refusal: gets the expiry of a member, and returns its reply if it must stay as it is.
    private static func setExpiry(
        _ time: Int64?,
        of members: FieldList,
        _ event: KeyEvent,
        _ call: Call,
        refusal: (Int64?) -> FieldOutcome?
    ) throws(CommandError) {
        let key = call.key(1)
        guard let set = try call.find(key, as: SetValue.self) else {
            return call.replyOutcome(.noSuchField, times: members.count)
        }
        var changes = MemberChanges(of: set, key, expiry: time, call)
        call.reply.array(members.count)
        for index in members.positions {
            let refused: FieldOutcome? =
                if let found = set.find(call.arguments[index]) { refusal(found.expiry) } else { .noSuchField }
            if refused == nil { changes.apply(toMemberAt: index) }
            call.reply.integer((refused ?? (changes.removes ? .removed : .set)).rawValue)
        }
        changes.report(event, addsMembers: false)
    }

    /// Declares STTL or a variant. `kind` is the meaning of its replies.
    private static func reading(_ name: String, _ summary: String, _ kind: ExpiryClause.Kind) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(5),
            keys: .one(at: 1, [.readOnly, .access]),
            flags: [.readonly, .fast],
            traits: .usesClock,
            group: .set,
            since: "8.12.0",
            complexity: memberComplexity,
            syntax: "<key:key> \(memberSyntax)"
        ) { call throws(CommandError) in
            let members = try FieldList.afterKey(in: call, .members)
            let set = try call.read(call.key(1), as: SetValue.self)
            let origin = kind == .seconds || kind == .milliseconds ? call.now : 0
            let unit: Int64 = kind == .seconds || kind == .unixSeconds ? 1000 : 1
            call.reply.array(members.count)
            for index in members.positions {
                let found = set?.find(call.arguments[index])
                if let expiry = found?.expiry {
                    call.reply.integer((max(0, expiry - origin) + unit - 1) / unit)
                } else {
                    call.reply.integer((found == nil ? FieldOutcome.noSuchField : .noExpiry).rawValue)
                }
            }
        }
    }

    // MARK: Other commands on sets with expiries

    /// Runs SADD. A member that has expired is new, also on a replica, because Redis replicates SADD as it is.
    /// A file may be read much later, so the clock says nothing about its commands.
    static func add(toVolatile set: SetValue, _ key: Key, _ call: Call) {
        var changes = MemberChanges(of: set, key, expiry: nil, call)
        let now = call.host.isFollowing ? call.keyspace(of: key).now : .min
        for index in 2..<call.arguments.count {
            if let found = set.find(call.arguments[index]), found.expiry ?? .max >= now { continue }
            changes.apply(toMemberAt: index)
        }
        changes.report(.set("sadd"))
        call.reply.integer(changes.count)
    }

    /// Runs SREM. It also removes a member that has expired, but does not count it.
    static func remove(fromVolatile set: SetValue, _ key: Key, _ call: Call) {
        var (living, isChanged) = (0, false)
        for index in 2..<call.arguments.count {
            if set.contains(call.arguments[index]) { living += 1 }
            if set.remove(call.arguments[index]) { isChanged = true }
        }
        if isChanged { call.didChangeMembers(of: set, key, .set("srem")) }
        call.reply.integer(living)
    }

    /// Runs SMOVE between two different keys. The member keeps its expiry, which replaces one in the target.
    static func move(withExpiryFrom set: SetValue, _ call: Call) throws(CommandError) {
        let (source, target, member) = (call.key(1), call.key(2), call.arguments[3])
        guard let moved = set.find(member) else { return call.storeNothing(0) }
        if moved.expiry != nil { try call.requireUpgradedCluster() }
        set.remove(member)
        call.propagate("SREM", source, member)
        call.didChangeMembers(of: set, source, .set("srem"))
        let other = try call.findOrMake(target, as: SetValue.self)
        other.prepare(for: 1, beginningWith: member)
        let former = other.find(member)
        var changes = MemberChanges(of: other, target, expiry: moved.expiry, mayRemove: false, call)
        if former != moved { changes.apply(toMemberAt: 3) }
        let timed: KeyEvent? = moved.expiry == nil ? nil : .set("sexpire")
        if former == nil {
            changes.report(.set("sadd"), then: timed)
        } else {
            changes.report(timed ?? .set("spersist"))
        }
        call.reply.integer(1)
    }

    /// Runs SPOP. It also removes the expired members that it draws.
    static func pop(_ wanted: Int?, fromVolatile set: SetValue, _ key: Key, _ call: Call) {
        guard wanted != 0 else { return call.reply.set(0) }
        let opening = wanted.map { _ in call.reply.openArray() }
        var count = 0
        call.propagating("SREM", key) { effect in
            while count < wanted ?? 1, set.count > 0 {
                set.removeRandomMember { member in
                    effect.add(member)
                    guard set.contains(member) else { return }
                    call.reply.bulk(member)
                    count += 1
                }
            }
        }
        if let opening { call.reply.closeSet(opening, count: count) } else if count == 0 { call.reply.null() }
        call.didChangeMembers(of: set, key, .set(count > 0 ? "spop" : "sexpired"))
    }
}
