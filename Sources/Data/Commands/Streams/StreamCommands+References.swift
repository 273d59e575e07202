// XDELEX and XACKDEL, which delete stream entries. KEEPREF, DELREF or ACKED decides what happens if consumer groups
// still refer to an entry.
//
// - Source: the documentation of Redis 8.2, which introduced these commands.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xdelex = Command(
        "xdelex",
        "Deletes entries, with a rule for references in consumer groups.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: [.write, .fast],
        group: .stream,
        since: "8.2.0",
        complexity: "O(1) for each entry and group",
        syntax: "<key:key> [condition(KEEPREF | DELREF | ACKED)] IDS ids{<numids:integer> <id>...}"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let value = try call.find(key, as: StreamValue.self)
        let request = try DeletionRequest(call, from: 2)
        call.reply.array(request.ids.count)
        var isChanged = false
        for index in request.ids {
            let deletion = value?.delete(try call.streamID(index), request.rule) ?? .notThere
            call.reply.integer(deletion.number)
            if deletion == .deleted { isChanged = true }
        }
        if isChanged {
            call.didChange(key, .stream("xdel"))
        } else if request.rule == .remove {
            call.noteChange(ofKeyAt: 1)
        }
    }

    static let xackdel = Command(
        "xackdel",
        "Acknowledges and deletes entries.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .update, .delete]),
        flags: [.write, .fast],
        group: .stream,
        since: "8.2.0",
        complexity: "O(1) for each entry and group",
        syntax: "<key:key> <group> [condition(KEEPREF | DELREF | ACKED)] IDS ids{<numids:integer> <id>...}"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let value = try call.find(key, as: StreamValue.self)
        let request = try DeletionRequest(call, from: 3)
        let group = value?.group(named: call.arguments[2])
        call.reply.array(request.ids.count)
        var isChanged = false
        for index in request.ids {
            let id = try call.streamID(index)
            guard let value, let group, value.acknowledge(id, in: group) else {
                // Entries that are not pending in the group are ignored.
                call.reply.integer(StreamValue.Deletion.notThere.number)
                continue
            }
            isChanged = true
            // An entry that did not exist any more counts as deleted.
            let deletion = value.delete(id, request.rule)
            call.reply.integer(deletion == .isReferenced ? deletion.number : StreamValue.Deletion.deleted.number)
        }
        if isChanged { call.didChange(key, .stream("xdel")) }
    }
}

extension StreamValue.Deletion {
    fileprivate var number: Int {
        switch self {
        case .deleted: 1
        case .notThere: -1
        case .isReferenced: 2
        }
    }
}

/// The options of XDELEX and XACKDEL, in any order: `[KEEPREF | DELREF | ACKED] IDS count id ...`
private struct DeletionRequest {
    let rule: ReferenceRule
    /// The positions of the ids.
    let ids: Range<Int>

    private static let errors = IDListErrors(
        missing: .syntax,
        invalidCount: .text("ERR Number of IDs must be a positive integer"),
        tooFewIDs: .text("ERR The `numids` parameter must match the number of arguments")
    )

    init(_ call: Call, from start: Int) throws(CommandError) {
        var chosen: ReferenceRule?
        ids = try call.streamIDs(amongWordsFrom: start, orThrow: Self.errors) { index throws(CommandError) in
            guard chosen == nil, let rule = ReferenceRule(call.arguments[index]) else { throw .syntax }
            chosen = rule
            return index + 1
        }
        rule = chosen ?? .keep
    }
}
