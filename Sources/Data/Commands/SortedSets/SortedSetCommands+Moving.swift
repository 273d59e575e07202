// Commands that move members from one sorted set to another: ZMOVE, BZMOVE and ZMOVEMEMBER.
//
// - Source: the documentation of Redis 8.12, which introduced them.

internal import ApusKeyspace
package import ApusProtocol

extension SortedSetCommands {
    static let zmove = Command(
        "zmove",
        "Moves the lowest members, the highest ones or a range of scores to another sorted set.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .update]),
        flags: [.write, .denyoom],
        traits: .movesElements,
        group: .sortedSet,
        since: "8.12.0",
        complexity: "O(K*(log(N)+log(M))) for K moved members, and sorted sets with N and M",
        syntax: """
            <source:key> <destination:key> where(MIN | MAX | BYSCORE range{<score-min:double> <score-max:double>})
            [COUNT <count:integer>]
            """
    ) { call throws(CommandError) in
        let end = call.arguments.count
        guard call.arguments[3].isWord("BYSCORE"), end >= 6 else {
            if try moveEnd(call, options: 4..<end) { return }
            try call.requirePlace(false)
            return call.reply.nullArray()
        }
        let (range, count) = (try call.scoreRange(4, 5), try movedCount(call, options: 6..<end) ?? .max)
        guard let move = try MemberMove(call) else { return call.reply.nullArray() }
        move.take(move.source.ranks(in: range).prefix(count), reversed: false, .sortedSet("zremrangebyscore"))
    }

    static let bzmove = Command(
        "bzmove",
        "Moves the lowest or the highest members to another sorted set. Waits if there are none.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .update]),
        flags: [.write, .denyoom, .blocking],
        traits: .movesElements,
        group: .sortedSet,
        since: "8.12.0",
        complexity: "O(K*(log(N)+log(M))) for K moved members, and sorted sets with N and M",
        syntax: "<source:key> <destination:key> where(MIN | MAX) <timeout:double> [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        let (deadline, end) = (try call.deadline(seconds: 4), call.arguments.count)
        let onlyWaits = end > 5 && call.arguments[end - 1].isWord(waitingOption) && call.host.isRouted
        if try moveEnd(call, options: 5..<(onlyWaits ? end - 1 : end)) { return }
        let mayWait = onlyWaits || !call.arguments[1].isEqual(to: call.arguments[2])
        if !mayWait || !call.waits(for: 1..<2, of: .sortedSet, until: deadline) { call.reply.nullArray() }
    }

    static let zmovemember = Command(
        "zmovemember",
        "Moves the given members to another sorted set.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .update]),
        flags: [.write, .denyoom],
        traits: .movesElements,
        group: .sortedSet,
        since: "8.12.0",
        complexity: "O(K*(log(N)+log(M))) for K given members, and sorted sets with N and M",
        syntax: "<source:key> <destination:key> [condition(NX | XX)] MEMBERS members{<num-members:integer> <member>...}"
    ) { call throws(CommandError) in
        let request = try NamedMembers(call.arguments)
        guard let move = try MemberMove(call) else { return call.reply.nullArray() }
        move.take(request)
    }

    /// Lets BZMOVE wait although both keys are the same. See `Command.requestForSource`.
    fileprivate static let waitingOption: StaticString = "APUS-WAIT"

    /// Returns false, without a reply, if nothing can move.
    private static func moveEnd(_ call: Call, options: Range<Int>) throws(CommandError) -> Bool {
        let fromTop = call.arguments[3].isWord("MAX")
        guard fromTop || call.arguments[3].isWord("MIN") else { throw .syntax }
        let count = try movedCount(call, options: options) ?? 1
        guard let move = try MemberMove(call) else { return false }
        let ranks = move.source.endRanks(min(count, move.source.count), fromTop: fromTop)
        move.take(ranks, reversed: fromTop, popEvent(fromTop: fromTop))
        return true
    }

    private static func movedCount(_ call: Call, options: Range<Int>) throws(CommandError) -> Int? {
        guard let first = options.first else { return nil }
        guard options.count == 2, call.arguments[first].isWord("COUNT") else { throw .syntax }
        let invalid = CommandError.text("ERR count should be greater than 0")
        return try call.integer(first + 1, in: 1...(.max), orThrow: invalid, otherwise: invalid)
    }
}

extension Command {
    /// Whether a call moves elements, and needs to know only the type of its target.
    package func onlyFillsTarget(_ arguments: Arguments) -> Bool {
        guard self === SortedSetCommands.zmovemember else { return traits.contains(.movesElements) }
        return (try? NamedMembers(arguments))?.condition.isEmpty ?? true
    }

    /// Returns a request that names only the source of a move. While that is missing, it answers or waits as the move.
    package func requestForSource(of words: [[UInt8]]) -> [[UInt8]] {
        var request = words
        request[2] = words[1]
        if self === SortedSetCommands.bzmove, words[1] != words[2] {
            request.append(Array(SortedSetCommands.waitingOption.description.utf8))
        }
        return request
    }
}

/// The options of ZMOVEMEMBER, in any order: `[NX | XX] MEMBERS count member ...`
private struct NamedMembers {
    private(set) var condition = ScoreUpdate()
    private(set) var positions = 0..<0

    init(_ arguments: Arguments) throws(CommandError) {
        var index = 3
        while index < arguments.count {
            if let word = ScoreUpdate(word: arguments[index]), word == .onlyMissing || word == .onlyPresent {
                condition.formUnion(word)
                index += 1
                continue
            }
            guard arguments[index].isWord("MEMBERS"), positions.isEmpty, index + 1 < arguments.count else {
                throw .syntax
            }
            guard let count = parseInteger(arguments[index + 1]), count > 0 else {
                throw .text("ERR Number of members must be a positive integer")
            }
            let first = index + 2
            guard Int(count) <= arguments.count - first else {
                throw .text("ERR The `num-members` parameter must match the number of arguments")
            }
            index = first + Int(count)
            positions = first..<index
        }
        guard !positions.isEmpty else { throw .syntax }
        try condition.check(pairCount: positions.count)
    }
}

/// The two sorted sets of a move. Each `take` makes the whole change, and replies.
private struct MemberMove {
    private typealias Member = (name: [UInt8], score: Double)

    let source: SortedSetValue
    private let target: SortedSetValue?
    private let call: Call

    /// Nil if the source is missing, or is also the target.
    init?(_ call: Call) throws(CommandError) {
        guard let source = try call.find(call.key(1), as: SortedSetValue.self),
            !call.arguments[1].isEqual(to: call.arguments[2])
        else { return nil }
        target = try call.find(call.key(2), as: SortedSetValue.self)
        self.source = source
        self.call = call
    }

    func take(_ ranks: Range<Int>, reversed: Bool, _ event: KeyEvent) {
        guard !ranks.isEmpty else { return call.reply.nullArray() }
        var members: [Member] = []
        source.forEach(in: ranks, reversed: reversed) { name, score in
            members.append((name.withBytes { $0.array }, score))
        }
        source.remove(ranks)
        deliver(members, event)
    }

    func take(_ request: NamedMembers) {
        var members: [Member] = []
        for index in request.positions where source.count > 0 {
            let name = call.arguments[index]
            guard request.condition.isEmpty || (target?.find(name) != nil) == (request.condition == .onlyPresent),
                let found = source.find(name)
            else { continue }
            members.append((name.array, found.score))
            source.remove(found)
        }
        if members.isEmpty { call.reply.nullArray() } else { deliver(members, .sortedSet("zrem")) }
    }

    private func deliver(_ members: [Member], _ event: KeyEvent) {
        let (sourceKey, targetKey) = (call.key(1), call.key(2))
        let isGone = call.removeIfEmpty(source, sourceKey)
        let target = target ?? call.make(targetKey, as: SortedSetValue.self)
        target.prepare(for: members.count, ofBytes: members.reduce(0) { max($0, $1.name.count) })
        var isChanged = false
        for member in members {
            let outcome = member.name.withBytes { ScoreUpdate().apply(member.score, to: $0, in: target) }
            if case .kept = outcome { continue }
            isChanged = true
        }
        if call.isRecorded { propagate(members) }
        call.didChange(sourceKey, event, isGone: isGone)
        if isChanged { call.didChange(targetKey, .sortedSet("zadd")) }

        call.reply.array(members.count)
        for member in members {
            call.reply.array(2)
            member.name.withBytes { call.reply.bulk($0) }
            call.reply.double(member.score)
        }
    }

    /// Records the move with commands that every replica has.
    private func propagate(_ members: [Member]) {
        for start in stride(from: 0, to: members.count, by: Effects.elementsPerCommand) {
            let part = members[start...].prefix(Effects.elementsPerCommand)
            call.propagating("ZREM", call.key(1)) { effect in
                for member in part { member.name.withBytes { effect.add($0) } }
            }
            call.propagating("ZADD", call.key(2)) { effect in
                for member in part {
                    withDoubleText(member.score) { effect.add($0) }
                    member.name.withBytes { effect.add($0) }
                }
            }
        }
    }
}
