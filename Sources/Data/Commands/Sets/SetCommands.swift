// Commands about a single set, and SMOVE.

internal import ApusKeyspace
internal import ApusProtocol

public enum SetCommands {
    public static let all =
        [
            sadd, srem, smove, scard, sismember, smismember, smembers, sscan, spop, srandmember,
            sinter, sintercard, sinterstore, sunion, sunioncard, sunionstore, sdiff, sdiffcard, sdiffstore,
        ] + aboutExpiry

    static let sadd = Command(
        "sadd",
        "Adds members to a set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .insert]),
        element: 2,
        flags: [.write, .denyoom, .fast],
        group: .set,
        since: "1.0.0",
        history: ["2.4.0": "Takes several members."],
        complexity: "O(1) for each member, so O(N) for N of them",
        syntax: "<key:key> <member>..."
    ) { call throws(CommandError) in
        let key = call.key(1)
        let count = call.arguments.count
        let set = try call.findOrMake(key, as: SetValue.self)
        if set.isVolatile { return add(toVolatile: set, key, call) }
        set.prepare(for: count - 2, beginningWith: call.arguments[2])
        var added = 0
        for index in 2..<count where set.insert(call.arguments[index]) { added += 1 }
        if added > 0 { call.didChange(key, .set("sadd")) }
        call.reply.integer(added)
    }

    static let srem = Command(
        "srem",
        "Removes members from a set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        element: 2,
        flags: [.write, .fast],
        group: .set,
        since: "1.0.0",
        history: ["2.4.0": "Takes several members."],
        complexity: "O(N) where N is the number of members given",
        syntax: "<key:key> <member>..."
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let set = try call.find(key, as: SetValue.self) else { return call.reply.integer(0) }
        if set.isVolatile { return remove(fromVolatile: set, key, call) }
        var removed = 0
        for index in 2..<call.arguments.count where set.remove(call.arguments[index]) { removed += 1 }
        if removed > 0 { call.didChange(key, .set("srem"), isGone: call.removeIfEmpty(set, key)) }
        call.reply.integer(removed)
    }

    static let smove = Command(
        "smove",
        "Moves a member from one set to another.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .fast],
        traits: .movesElements,
        group: .set,
        since: "1.0.0",
        syntax: "<source:key> <destination:key> <member>"
    ) { call throws(CommandError) in
        let (source, target, member) = (call.key(1), call.key(2), call.arguments[3])
        guard let set = try call.find(source, as: SetValue.self) else { return call.storeNothing(0) }
        let hasExpiries = try call.find(target, as: SetValue.self)?.isVolatile == true || set.isVolatile
        if source.bytes.isEqual(to: target.bytes) { return call.reply.integer(set.contains(member) ? 1 : 0) }
        if hasExpiries { return try move(withExpiryFrom: set, call) }

        guard set.remove(member) else { return call.storeNothing(0) }
        call.didChange(source, .set("srem"), isGone: call.removeIfEmpty(set, source))
        let other = try call.findOrMake(target, as: SetValue.self)
        other.prepare(for: 1, beginningWith: member)
        if other.insert(member) { call.didChange(target, .set("sadd")) }
        if call.recordsMoveInHalves {
            call.propagate("SREM", source, member)
            call.propagate("SADD", target, member)
        }
        call.reply.integer(1)
    }

    // MARK: Reading

    static let scard = Command(
        "scard",
        "Returns how many members a set has.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        group: .set,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.read(call.key(1), as: SetValue.self)?.count ?? 0)
    }

    static let sismember = Command(
        "sismember",
        "Checks whether a value is a member of a set.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly]),
        element: 2,
        flags: [.readonly, .fast],
        group: .set,
        since: "1.0.0",
        syntax: "<key:key> <member>"
    ) { call throws(CommandError) in
        let set = try call.read(call.key(1), as: SetValue.self)
        call.reply.integer(set?.contains(call.arguments[2]) ?? false ? 1 : 0)
    }

    static let smismember = Command(
        "smismember",
        "Checks which of several values are members of a set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .set,
        since: "6.2.0",
        complexity: "O(N) where N is the number of given members",
        syntax: "<key:key> <member>..."
    ) { call throws(CommandError) in
        let set = try call.read(call.key(1), as: SetValue.self)
        call.reply.array(call.arguments.count - 2)
        for index in 2..<call.arguments.count {
            call.reply.integer(set?.contains(call.arguments[index]) ?? false ? 1 : 0)
        }
    }

    static let smembers = Command(
        "smembers",
        "Returns every member of a set.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .set,
        since: "1.0.0",
        complexity: "O(N) where N is the number of members",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let set = try call.read(call.key(1), as: SetValue.self) else { return call.reply.set(0) }
        try call.prepareToVisit(set.count)
        call.reply.set(set.unexpiredCount)
        set.forEach { member in
            call.reply.bulk(member)
            return true
        }
    }

    static let sscan = Command(
        "sscan",
        "Iterates over the members of a set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .set,
        since: "2.8.0",
        complexity: "O(1) for a step; O(N) for all, where N is the number of members",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> <cursor:integer> [MATCH <pattern:pattern>] [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        try call.scanElements(of: SetValue.self) { set, cursor, options in
            var found = 0
            let next = set.scan(from: cursor, count: options.count) { member in
                guard member.withBytes(options.fits) else { return }
                call.reply.bulk(member)
                found += 1
            }
            return (next, found)
        }
    }

    // MARK: Random members

    static let spop = Command(
        "spop",
        "Removes and returns random members of a set.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        flags: [.write, .fast],
        group: .set,
        since: "1.0.0",
        history: ["3.2.0": "Takes `count`."],
        complexity: "O(1) without a count, O(N) where N is the count",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> [<count:integer@3.2.0>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .syntax }
        let hasCount = call.arguments.count == 3
        let wanted = hasCount ? try call.count(2) : 1
        let key = call.key(1)
        guard let set = try call.find(key, as: SetValue.self) else {
            return hasCount ? call.reply.set(0) : call.reply.null()
        }
        if set.isVolatile { return pop(hasCount ? wanted : nil, fromVolatile: set, key, call) }
        let count = min(wanted, set.count)
        if hasCount { call.reply.set(count) }
        guard count > 0 else { return }
        let isGone = count == set.count
        if isGone {
            set.forEach { member in
                call.reply.bulk(member)
                return true
            }
            call.withKeyspace(of: key) { _ = $0.remove(key, in: call.database) }
            call.propagate("DEL", key)
        } else {
            call.propagating("SREM", key) { effect in
                for _ in 0..<count {
                    set.removeRandomMember { member in
                        call.reply.bulk(member)
                        effect.add(member)
                    }
                }
            }
        }
        call.didChange(key, .set("spop"), isGone: isGone)
    }

    static let srandmember = Command(
        "srandmember",
        "Returns random members of a set.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        traits: .takesSize,
        group: .set,
        since: "1.0.0",
        history: ["2.6.0": "Takes `count`."],
        complexity: "O(1) without a count, O(N) where N is the absolute value of the count",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> [<count:integer@2.6.0>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .syntax }
        guard call.arguments.count == 3 else {
            guard let set = try call.read(call.key(1), as: SetValue.self), let members = MemberDraw(from: set) else {
                return call.reply.null()
            }
            return call.reply.bulk(members.next())
        }
        let draw = try RandomDraw(call, at: 2)
        guard let set = try call.read(call.key(1), as: SetValue.self) else { return call.reply.array(0) }
        if draw.mayRepeat {
            guard let members = MemberDraw(from: set) else { return call.reply.array(0) }
            call.reply.array(draw.count)
            draw.inPortions(of: set.count, call) { for _ in 0..<$0 { call.reply.bulk(members.next()) } }
        } else {
            let opening = call.reply.openArray()
            var count = 0
            set.forEachOfSample(draw.count) { member in
                call.reply.bulk(member)
                count += 1
            }
            call.reply.closeArray(opening, count: count)
        }
    }
}
