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
        sets.replyMembers(call) { body in
            sets.forEachInCommon { member in
                body(member)
                return true
            }
        }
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
        guard let keyCount = parseInteger(call.arguments[1]), keyCount > 0 else {
            throw .text("ERR numkeys should be greater than 0")
        }
        guard keyCount <= Int64(call.arguments.count - 2) else {
            throw .text("ERR Number of keys can't be greater than number of args")
        }
        let end = 2 + Int(keyCount)
        let limit = try limit(call, from: end)
        let sets = try Sets(call, from: 2, to: end, visiting: .smallest)
        var count = 0
        sets.forEachInCommon { _ in
            count += 1
            return count != limit
        }
        call.reply.integer(count)
    }

    /// Returns the LIMIT of SINTERCARD; 0 if there is none.
    private static func limit(_ call: Call, from first: Int) throws(CommandError) -> Int {
        var (limit, index) = (0, first)
        while index < call.arguments.count {
            guard call.arguments[index].isWord("LIMIT"), index + 1 < call.arguments.count else { throw .syntax }
            guard let number = parseInteger(call.arguments[index + 1]), number >= 0 else {
                throw .text("ERR LIMIT can't be negative")
            }
            limit = Int(number)
            index += 2
        }
        return limit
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
            sets.forEachTogether { union.insert($0) }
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
        sets.replyMembers(call) { sets.forEachOnlyInFirst($0) }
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
        call.store(SetValue.self, under: call.key(1), .set("sinterstore")) { result in
            sets.forEachInCommon { member in
                result.insert(member)
                return true
            }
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
        call.store(SetValue.self, under: call.key(1), .set("sunionstore")) { result in
            sets.forEachTogether { result.insert($0) }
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
        call.store(SetValue.self, under: call.key(1), .set("sdiffstore")) { result in
            sets.forEachOnlyInFirst { result.insert($0) }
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

    /// Visits the members of all sets. A member of several sets is visited several times.
    func forEachTogether(_ body: (StringValue) -> Void) {
        for set in present {
            set.forEach { member in
                body(member)
                return true
            }
        }
    }

    /// Visits the members of the first set that are in no other set.
    func forEachOnlyInFirst(_ body: (StringValue) -> Void) {
        guard let first else { return }
        // The largest set comes first, since it is the most likely to contain a member.
        let sorted = present.dropFirst().sorted { $0.count > $1.count }
        let others = sorted.map { SetProbe($0, askedFor: first.count) }
        first.forEach { member in
            if !others.contains(where: { $0.contains(member) }) { body(member) }
            return true
        }
    }

    /// Replies with a set of members. `visit` must call the given callback once for each member.
    func replyMembers(_ call: Call, _ visit: ((StringValue) -> Void) -> Void) {
        let opening = call.reply.openArray()
        var count = 0
        visit { member in
            call.reply.bulk(member)
            count += 1
        }
        call.reply.closeSet(opening, count: count)
    }
}
