// Commands about several sets: intersection, union and difference.

internal import ApusKeyspace
internal import ApusProtocol

extension SetCommands {
    static let sinter = Command(
        "sinter",
        "Returns the intersection of sets.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .set,
        since: "1.0.0",
        complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 1, visiting: .smallest)
        sets.replyMembers(call) { sets.forEachInCommon(while: $0) }
    }

    static let sintercard = Command(
        "sintercard",
        "Returns how many members the intersection of sets has.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .set,
        since: "7.0.0",
        complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
        syntax: "<numkeys:integer> <key:key>... [LIMIT <limit:integer>]"
    ) { call throws(CommandError) in
        let (end, limit) = try countingArguments(call)
        let sets = try Sets(call, from: 2, to: end, visiting: .smallest)
        var count = 0
        sets.forEachInCommon { _ in
            count += 1
            return count != limit
        }
        call.reply.integer(count)
    }

    static let sunioncard = Command(
        "sunioncard",
        "Returns how many members the union of sets has. The count is exact, also with APPROX.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .set,
        since: "8.10.0",
        complexity: "O(N) where N is the size of all sets together",
        syntax: "<numkeys:integer> <key:key>... [APPROX] [LIMIT <limit:integer>]"
    ) { call throws(CommandError) in
        let (end, limit) = try countingArguments(call, takesApprox: true)
        let sets = try Sets(call, from: 2, to: end)
        var count = 0
        _ = call.keyspace.makeDetached(SetValue.self, key: call.arguments[2]) { union in
            union.makeTable()
            sets.forEachTogether { member in
                union.insert(member)
                count = union.count
                return count != limit
            }
        }
        call.reply.integer(count)
    }

    static let sdiffcard = Command(
        "sdiffcard",
        "Returns how many members of the first set are in no other set.",
        arity: .atLeast(3),
        keys: .counted(at: 1, [.readOnly, .access]),
        flags: [.readonly, .movableKeys],
        group: .set,
        since: "8.10.0",
        complexity: "O(N) where N is the size of all sets together",
        syntax: "<numkeys:integer> <key:key>... [LIMIT <limit:integer>]"
    ) { call throws(CommandError) in
        let (end, limit) = try countingArguments(call)
        var count = 0
        try Sets(call, from: 2, to: end).forEachOnlyInFirst { _ in
            count += 1
            return count != limit
        }
        call.reply.integer(count)
    }

    /// Parses the arguments of a command that counts members. Returns the position after its keys, and its LIMIT, which
    /// is 0 if there is none.
    private static func countingArguments(
        _ call: Call,
        takesApprox: Bool = false
    ) throws(CommandError) -> (end: Int, limit: Int) {
        guard let keyCount = parseInteger(call.arguments[1]), keyCount > 0 else {
            throw .text("ERR numkeys should be greater than 0")
        }
        guard keyCount <= Int64(call.arguments.count - 2) else {
            throw .text("ERR Number of keys can't be greater than number of args")
        }
        let end = 2 + Int(keyCount)
        var (limit, index) = (0, end)
        while index < call.arguments.count {
            if takesApprox, call.arguments[index].isWord("APPROX") {
                index += 1
                continue
            }
            guard call.arguments[index].isWord("LIMIT"), index + 1 < call.arguments.count else { throw .syntax }
            guard let number = parseInteger(call.arguments[index + 1]), number >= 0 else {
                throw .text("ERR LIMIT can't be negative")
            }
            limit = Int(number)
            index += 2
        }
        return (end, limit)
    }

    static let sunion = Command(
        "sunion",
        "Returns the union of sets.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .set,
        since: "1.0.0",
        complexity: "O(N) where N is the size of all sets together",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 1)
        let union = call.keyspace.makeDetached(SetValue.self, key: call.arguments[1]) { union in
            // A large result starts as a hash table, because each insertion into a listpack needs a linear search.
            if sets.totalCount > 32, !sets.areOfIntegers { union.makeTable() }
            sets.forEachTogether(while: union.adding)
        }
        union.withEntry { entry in
            let union = SetValue(entry: entry, keyspace: call.keyspace)
            call.reply.set(union.count)
            union.forEach { member in
                call.reply.bulk(member)
                return true
            }
        }
    }

    static let sdiff = Command(
        "sdiff",
        "Returns the members of the first set that are in no other set.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .set,
        since: "1.0.0",
        complexity: "O(N) where N is the size of all sets together",
        tips: ["nondeterministic_output_order"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 1)
        sets.replyMembers(call) { sets.forEachOnlyInFirst(while: $0) }
    }

    // MARK: Storing the result

    static let sinterstore = Command(
        "sinterstore",
        "Stores the intersection of sets.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.overwrite, .update]),
        .all(from: 2, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .set,
        since: "1.0.0",
        complexity: "O(N*M) where N is the size of the smallest set and M the number of sets",
        syntax: "<destination:key> <key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 2, visiting: .smallest)
        try sets.store(call, .set("sinterstore"), choosing: min) { result in
            sets.forEachInCommon(while: result.adding)
            result.makeIntegersIfPossible()
        }
    }

    static let sunionstore = Command(
        "sunionstore",
        "Stores the union of sets.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.overwrite, .update]),
        .all(from: 2, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .set,
        since: "1.0.0",
        complexity: "O(N) where N is the size of all sets together",
        syntax: "<destination:key> <key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 2)
        try sets.store(call, .set("sunionstore"), choosing: max) { result in
            sets.forEachTogether(while: result.adding)
        }
    }

    static let sdiffstore = Command(
        "sdiffstore",
        "Stores the members of the first set that are in no other set.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.overwrite, .update]),
        .all(from: 2, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .set,
        since: "1.0.0",
        complexity: "O(N) where N is the size of all sets together",
        syntax: "<destination:key> <key:key>..."
    ) { call throws(CommandError) in
        let sets = try Sets(call, from: 2)
        try sets.store(call, .set("sdiffstore"), choosing: min) { result in
            sets.forEachOnlyInFirst(while: result.adding)
        }
    }
}

/// The sets that a command names, in order. A missing key is an empty set.
private struct Sets {
    private let first: SetValue?
    /// The sets that exist.
    private let present: [SetValue]
    private let hasMissing: Bool

    /// The members that an operation iterates over: those of all sets, or only those of the smallest set.
    enum Visit { case all, smallest }

    init(
        _ call: Call,
        from start: Int,
        to end: Int? = nil,
        visiting visit: Visit = .all
    ) throws(CommandError) {
        var (present, first): ([SetValue], SetValue?) = ([], nil)
        let end = end ?? call.arguments.count
        for index in start..<end {
            guard let set = try call.read(call.key(index), as: SetValue.self) else { continue }
            if index == start { first = set }
            present.append(set)
        }
        (self.present, self.first) = (present, first)
        hasMissing = present.count < end - start
        let least = hasMissing ? 0 : present.map(\.count).min() ?? 0
        try call.prepareToVisit(visit == .all ? totalCount : least * present.count)
    }

    var totalCount: Int { present.reduce(0) { $0 + $1.count } }
    var areOfIntegers: Bool { present.allSatisfy { $0.integers != nil } }

    /// Visits the members of the intersection while `body` returns true.
    func forEachInCommon(while body: (StringValue) -> Bool) {
        guard !hasMissing else { return }
        let sorted = present.sorted { $0.count < $1.count }
        let others = sorted.dropFirst().map { SetProbe($0, askedFor: sorted[0].count) }
        sorted[0].forEach { member in
            for other in others where !other.contains(member) { return true }
            return body(member)
        }
    }

    /// Visits the members of all sets while `body` returns true. A member of several sets is visited several times.
    func forEachTogether(while body: (StringValue) -> Bool) {
        var continues = true
        for set in present where continues {
            set.forEach { member in
                continues = body(member)
                return continues
            }
        }
    }

    /// Visits the members of the first set that are in no other set, while `body` returns true.
    func forEachOnlyInFirst(while body: (StringValue) -> Bool) {
        guard let first else { return }
        // The largest set comes first, since it is the most likely to contain a member.
        let sorted = present.dropFirst().sorted { $0.count > $1.count }
        let others = sorted.map { SetProbe($0, askedFor: first.count) }
        first.forEach { member in others.contains { $0.contains(member) } || body(member) }
    }

    /// Stores the set that `fill` makes under the first key.
    ///
    /// - Parameter choose: the expiry of a member that has one in two sources. A source in which it has none does not count.
    func store(_ call: Call, _ event: KeyEvent, choosing choose: (Int64, Int64) -> Int64, _ fill: (SetValue) -> Void)
        throws(CommandError)
    {
        let (key, volatile) = (call.key(1), present.filter(\.isVolatile))
        guard !volatile.isEmpty else { return call.store(SetValue.self, under: key, event, fill) }
        try call.requireUpgradedCluster()
        var timed: [(member: [UInt8], expiry: Int64)] = []
        call.store(SetValue.self, under: key, event) { result in
            fill(result)
            result.forEachWithExpiry { member, _ in
                member.withBytes { member in
                    let times = volatile.compactMap { $0.find(member)?.expiry }
                    if let first = times.first { timed.append((member.array, times.reduce(first, choose))) }
                }
            }
            for (member, expiry) in timed { member.withBytes { result.put($0, expiry: expiry) } }
        }
        // A replica still has the expired members of the sources, so it gets the result.
        guard call.effects?.isChanged == true else { return }
        call.propagate("DEL", key)
        guard let result = try call.find(key, as: SetValue.self) else { return }
        var cursor: UInt64 = 0
        repeat {
            call.propagating("SADD", key) { effect in
                cursor = result.scan(from: cursor, count: Effects.elementsPerCommand) { effect.add($0) }
            }
        } while cursor != 0
        for (member, expiry) in timed {
            member.withBytes { call.propagate("SADDEX", key, "PXAT", expiry, "MEMBERS", 1, $0) }
        }
        call.propagateBlessing(of: key)
    }

    /// Replies with a set of members. `visit` must call the given callback once for each member.
    func replyMembers(_ call: Call, _ visit: ((StringValue) -> Bool) -> Void) {
        let opening = call.reply.openArray()
        var count = 0
        visit { member in
            call.reply.bulk(member)
            count += 1
            return true
        }
        call.reply.closeSet(opening, count: count)
    }
}

extension SetValue {
    /// Inserts `member`, and returns true, so that a visit continues.
    fileprivate func adding(_ member: StringValue) -> Bool {
        insert(member)
        return true
    }
}
