// List commands that move several elements from one list to another: LMOVEM and BLMOVEM.
//
// - Source: the documentation of Redis 8.10, which introduced them.

internal import ApusKeyspace
internal import ApusProtocol

extension ListCommands {
    static let lmovem = Command(
        "lmovem",
        "Moves elements from an end of one list to an end of another.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        traits: .movesElements,
        group: .list,
        since: "8.10.0",
        complexity: "O(N) where N is the number of moved elements",
        syntax: """
            <source:key> <destination:key> wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT)
            [how-many{selector(COUNT <count:integer> | EXACTLY <exactly:integer>) ordering(OBO | BULK)}]
            """
    ) { call throws(CommandError) in
        if try ListMove(call, optionsFrom: 5).run(call) { return }
        try call.requirePlace(false)
        call.reply.nullArray()
    }

    static let blmovem = Command(
        "blmovem",
        "Moves elements from an end of one list to an end of another. Waits if there are too few.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom, .blocking],
        traits: .movesElements,
        group: .list,
        since: "8.10.0",
        complexity: "O(N) where N is the number of moved elements",
        syntax: """
            <source:key> <destination:key> wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT) <timeout:double>
            [how-many{selector(COUNT <count:integer> | EXACTLY <exactly:integer>) ordering(OBO | BULK)}]
            """
    ) { call throws(CommandError) in
        let move = try ListMove(call, optionsFrom: 6)
        let deadline = try call.deadline(seconds: 5)
        if try move.run(call) { return }
        if !call.waits(for: 1..<2, of: .list, until: deadline) { call.reply.nullArray() }
    }
}

/// The arguments of LMOVEM and BLMOVEM.
private struct ListMove {
    private let source, target: ListEnd
    private var mostCount = 1
    private var leastCount = 1
    /// Whether the elements keep the order that they have in the source (BULK).
    private var keepsOrder = false

    init(_ call: Call, optionsFrom first: Int) throws(CommandError) {
        (source, target) = (try call.listEnd(3), try call.listEnd(4))
        guard call.arguments.count > first else { return }
        let isExact = call.arguments[first].isWord("EXACTLY")
        guard call.arguments.count == first + 3, isExact || call.arguments[first].isWord("COUNT") else { throw .syntax }
        let invalid = CommandError.text("ERR count should be greater than 0")
        mostCount = try call.integer(first + 1, in: 1...(.max), orThrow: invalid, otherwise: invalid)
        if isExact { leastCount = mostCount }
        keepsOrder = call.arguments[first + 2].isWord("BULK")
        guard keepsOrder || call.arguments[first + 2].isWord("OBO") else { throw .syntax }
    }

    /// Moves the elements, and replies with them in their new order. Returns false if the source has too few.
    func run(_ call: Call) throws(CommandError) -> Bool {
        let (sourceKey, targetKey) = (call.key(1), call.key(2))
        guard let list = try call.find(sourceKey, as: ListValue.self), list.count >= leastCount else { return false }
        let isSame = sourceKey.bytes.isEqual(to: targetKey.bytes)
        let destination = isSame ? list : try call.findOrMake(targetKey, as: ListValue.self)

        // The elements are copied, because a list cannot push bytes from its own memory.
        var elements: [[UInt8]] = []
        for _ in 0..<min(mostCount, list.count) {
            list.pop(at: source) { element in elements.append(element.withBytes { $0.array }) }
        }
        if keepsOrder, source == target { elements.reverse() }
        for element in elements { element.withBytes { destination.push($0, at: target) } }
        let isGone = call.removeIfEmpty(list, sourceKey)
        if call.isRecorded { propagate(elements, isSame: isSame, call) }
        call.didChange(targetKey, target.pushEvent)
        call.didChange(sourceKey, source.popEvent, isGone: isGone)

        if target == .head { elements.reverse() }
        call.reply.array(elements.count)
        for element in elements { element.withBytes { call.reply.bulk($0) } }
        return true
    }

    /// Records the move with commands that every replica has.
    private func propagate(_ pushed: [[UInt8]], isSame: Bool, _ call: Call) {
        let (sourceKey, targetKey) = (call.key(1), call.key(2))
        // If the pop empties the only list, a replica deletes the key with its expiry and its flag.
        let expiry = isSame ? call.lookUp(sourceKey)?.expiry : nil
        call.propagate(source == .head ? "LPOP" : "RPOP", sourceKey, pushed.count)
        for start in stride(from: 0, to: pushed.count, by: Effects.elementsPerCommand) {
            call.propagating(target == .head ? "LPUSH" : "RPUSH", targetKey) { effect in
                for element in pushed[start...].prefix(Effects.elementsPerCommand) {
                    element.withBytes { effect.add($0) }
                }
            }
        }
        if let expiry { call.propagate("PEXPIREAT", sourceKey, expiry) }
        if isSame { call.propagateBlessing(of: sourceKey) }
    }
}
