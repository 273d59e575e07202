// HSETEX, HGETEX and HGETDEL, which set or get fields and change their expiry or remove them.

internal import ApusKeyspace
internal import ApusProtocol

extension HashCommands {
    static let hsetex = Command(
        "hsetex",
        "Sets hash fields, and optionally their expiry.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .insert]),
        flags: [.write, .denyoom, .fast],
        traits: .usesClock,
        group: .hash,
        since: "9.0.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: """
            <key:key> [key-condition(NX | XX)] [fields-condition(FNX | FXX)]
            [expiration(EX <seconds:integer> | PX <milliseconds:integer> | EXAT <unix-time-seconds:unix-time> |
            PXAT <unix-time-milliseconds:unix-time> | KEEPTTL)]
            FIELDS fields{<numfields:integer#0> data{<field> <value>}...}
            """
    ) { call throws(CommandError) in
        let (options, fields) = try FieldOptions.parse(call, of: .writing)
        let key = call.key(1)
        let present = try call.find(key, as: HashValue.self)
        guard options.keyCondition.isMet(present != nil) else { return call.storeNothing(0) }
        let rule = try options.lifetime.expiryRule(call, least: 0)
        for index in fields.positions {
            let isPresent = present?.find(call.arguments[index]) != nil
            guard options.fieldCondition.isMet(isPresent) else { return call.storeNothing(0) }
        }

        if case .at(let time) = rule, call.isPast(time) {
            if let present { remove(fields, from: present, key, call) }
        } else {
            let hash = try call.findOrMake(key, as: HashValue.self)
            for index in fields.positions {
                hash.set(call.arguments[index], to: call.arguments[index + 1], expiry: rule)
            }
            call.didChange(hash, key, "hset", fields: Array(fields.positions))
            if case .at = rule { call.notify("hexpire", of: fields, key) }
            if call.isRecorded { propagate(fields, of: hash, key, rule, call) }
        }
        call.reply.integer(1)
    }

    /// Records the new values and expiries of `fields`. This takes one command if `rule` sets a time, and otherwise one
    /// per field.
    private static func propagate(_ fields: FieldList, of hash: HashValue, _ key: Key, _ rule: ExpiryRule, _ call: Call)
    {
        guard case .at(let time) = rule else {
            for index in fields.positions { call.propagateField(call.arguments[index], of: hash, key) }
            return
        }
        call.propagating("HSETEX", key) { effect in
            for word in ["PXAT", String(time)] { effect.add(word) }
            for index in fields.wordIndex..<fields.laterOptions.lowerBound { effect.add(call.arguments[index]) }
        }
    }

    /// Removes `fields` because HSETEX gave them an expiry in the past. This includes those of `fields` that had
    /// already expired.
    private static func remove(_ fields: FieldList, from hash: HashValue, _ key: Key, _ call: Call) {
        var removed = ChangedFields(call)
        call.propagating("HDEL", key) { effect in
            for index in fields.positions {
                guard let found = hash.findIncludingExpired(call.arguments[index]) else { continue }
                hash.remove(found)
                effect.add(call.arguments[index])
                removed.add(index)
            }
        }
        guard removed.count > 0 else { return }
        call.notify("hset", of: fields, key)
        if !call.followsRedis88 { call.notify("hexpire", of: fields, key) }
        call.didChange(removed, of: hash, key, call.eventOfPastExpiry)
    }

    static let hgetex = Command(
        "hgetex",
        "Returns the values of hash fields, and optionally changes their expiry.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .fast],
        traits: .usesClock,
        group: .hash,
        since: "9.0.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: """
            <key:key> [expiration(EX <seconds:integer> | PX <milliseconds:integer> |
            EXAT <unix-time-seconds:unix-time> | PXAT <unix-time-milliseconds:unix-time> | PERSIST)]
            FIELDS fields{<numfields:integer#0> <field>...}
            """
    ) { call throws(CommandError) in
        let (options, fields) = try FieldOptions.parse(call, of: .reading)
        let key = call.key(1)
        let hash = try call.read(key, as: HashValue.self)
        let rule = try options.lifetime.expiryRule(call, least: 0)

        call.reply.array(fields.count)
        var changed = ChangedFields(call)
        for index in fields.positions {
            let field = call.arguments[index]
            let found = hash?.find(field)
            call.replyValue(of: found)
            guard let hash, let found else { continue }
            switch (options.lifetime, rule) {
            case (_, .at(let time)):
                _ = call.expire(field, found, of: hash, at: time)
                changed.add(index)
                call.propagateExpiry(time, of: field, key)
            case (.persistent, _) where found.expiry != nil:
                hash.setExpiry(nil, of: field, found)
                changed.add(index)
                call.propagateExpiry(nil, of: field, key)
            default: break
            }
        }
        if let hash { call.didChange(changed, of: hash, key, rule.fieldEvent(call)) }
    }

    static let hgetdel = Command(
        "hgetdel",
        "Returns the values of hash fields and deletes the fields.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        flags: [.write, .fast],
        group: .hash,
        since: "9.1.0",
        complexity: "O(N) where N is the number of fields given",
        syntax: "<key:key> FIELDS fields{<numfields:integer#0> <field>...}"
    ) { call throws(CommandError) in
        let fields = try FieldList.afterKey(in: call)
        let key = call.key(1)
        let hash = try call.find(key, as: HashValue.self)
        call.reply.array(fields.count)
        var removed = ChangedFields(call)
        call.propagating("HDEL", key) { effect in
            for index in fields.positions {
                let found = hash?.find(call.arguments[index])
                call.replyValue(of: found)
                guard let hash, let found else { continue }
                hash.remove(found)
                effect.add(call.arguments[index])
                removed.add(index)
            }
        }
        if let hash { call.didChange(removed, of: hash, key, "hdel") }
    }
}
