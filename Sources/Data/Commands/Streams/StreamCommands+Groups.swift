// XGROUP, which creates, changes and removes consumer groups and their consumers.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xgroup = Command(
        "xgroup",
        "A container for commands about consumer groups.",
        group: .stream,
        since: "5.0.0",
        helpCategories: ["stream"],
        subcommands: [create, setid, destroy, createconsumer, delconsumer]
    )

    private static let create = Command(
        "xgroup|create",
        "Creates a consumer group that reads the entries after an id.",
        arity: .atLeast(5),
        keys: .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        group: .stream,
        since: "5.0.0",
        history: ["7.0.0": "Takes `ENTRIESREAD`."],
        syntax: """
            <key:key> <group> id-selector(<id> | new-id="$") [MKSTREAM] [ENTRIESREAD <entriesread=entries-read:integer>]
            """
    ) { call throws(CommandError) in
        let options = try GroupOptions(call, mayMakeStream: true)
        let key = call.key(2)
        let present = try call.find(key, as: StreamValue.self)
        guard present != nil || options.makesStream else { throw keyIsRequired }
        guard call.arguments.count <= 8 else { throw .subcommandSyntax }
        let start = call.arguments[4].isOnly("$") ? present?.state.lastID ?? .zero : try call.streamID(4)
        if present?.group(named: call.arguments[3]) != nil {
            throw .text("BUSYGROUP Consumer Group name already exists")
        }

        let value = present ?? call.make(key, as: StreamValue.self)
        let group = value.addGroup(call.arguments[3], lastID: start, entriesRead: options.entriesRead)
        if call.reduceEntriesRead(of: group, in: value) {
            call.propagate(
                "XGROUP",
                "CREATE",
                key,
                group.name,
                start,
                "MKSTREAM",
                "ENTRIESREAD",
                value.state.entriesAdded
            )
        }
        if present == nil { call.didChange(key) } else { call.noteChange(ofKeyAt: 2) }
        call.notify(.stream("xgroup-create"), key)
        call.reply.ok()
    }

    private static let setid = Command(
        "xgroup|setid",
        "Sets the id after which a consumer group continues to read.",
        arity: .atLeast(5),
        keys: .one(at: 2, [.readWrite, .update]),
        flags: [.write],
        group: .stream,
        since: "5.0.0",
        history: ["7.0.0": "Takes `ENTRIESREAD`."],
        syntax: """
            <key:key> <group> id-selector(<id> | new-id="$") [ENTRIESREAD <entriesread=entries-read:integer>]
            """
    ) { call throws(CommandError) in
        let options = try GroupOptions(call, mayMakeStream: false)
        let (value, group) = try presentGroup(call)
        guard call.arguments.count <= 7 else { throw .subcommandSyntax }
        let start = call.arguments[4].isOnly("$") ? value.state.lastID : try call.streamIDOrEnd(4)
        (group.lastID, group.entriesRead) = (start, options.entriesRead)
        if call.reduceEntriesRead(of: group, in: value) {
            call.propagate("XGROUP", "SETID", call.key(2), group.name, start, "ENTRIESREAD", value.state.entriesAdded)
        }
        call.noteChange(ofKeyAt: 2)
        call.notify(.stream("xgroup-setid"), call.key(2))
        call.reply.ok()
    }

    private static let destroy = Command(
        "xgroup|destroy",
        "Deletes a consumer group.",
        arity: .exactly(4),
        keys: .one(at: 2, [.readWrite, .delete]),
        flags: [.write],
        group: .stream,
        since: "5.0.0",
        complexity: "O(N) for N pending entries",
        syntax: "<key:key> <group>"
    ) { call throws(CommandError) in
        let key = call.key(2)
        guard let value = try call.find(key, as: StreamValue.self) else { throw keyIsRequired }
        guard let group = value.group(named: call.arguments[3]) else { return call.reply.integer(0) }
        value.remove(group)
        call.noteChange(waking: key)
        call.notify(.stream("xgroup-destroy"), key)
        call.reply.integer(1)
    }

    // MARK: Consumers

    private static let createconsumer = Command(
        "xgroup|createconsumer",
        "Creates a consumer in a consumer group.",
        arity: .exactly(5),
        keys: .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        group: .stream,
        since: "6.2.0",
        syntax: "<key:key> <group> <consumer>"
    ) { call throws(CommandError) in
        let (value, group) = try presentGroup(call)
        guard group.consumer(named: call.arguments[4]) == nil else { return call.reply.integer(0) }
        _ = call.consumer(4, of: group, in: value, under: 2)
        call.reply.integer(1)
    }

    private static let delconsumer = Command(
        "xgroup|delconsumer",
        "Deletes a consumer and its pending entries, and returns their number.",
        arity: .exactly(5),
        keys: .one(at: 2, [.readWrite, .delete]),
        flags: [.write],
        group: .stream,
        since: "5.0.0",
        syntax: "<key:key> <group> <consumer>"
    ) { call throws(CommandError) in
        let (value, group) = try presentGroup(call)
        guard let consumer = group.consumer(named: call.arguments[4]) else { return call.reply.integer(0) }
        call.reply.integer(consumer.pendingCount)
        value.remove(consumer, from: group)
        call.noteChange(ofKeyAt: 2)
        call.notify(.stream("xgroup-delconsumer"), call.key(2))
    }

    private static let keyIsRequired = CommandError.text(
        """
        ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM \
        option to create an empty stream automatically.
        """
    )

    /// Returns the stream whose key is argument 2, and its group, whose name is argument 3.
    private static func presentGroup(_ call: Call) throws(CommandError) -> (StreamValue, StreamGroup) {
        guard let value = try call.find(call.key(2), as: StreamValue.self) else { throw keyIsRequired }
        guard let group = value.group(named: call.arguments[3]) else { throw .noSuchGroup(at: 3, ofKeyAt: 2) }
        return (value, group)
    }
}

extension Call {
    /// With `compatible-version 8.8`, reduces the entries that `group` has read to those that were ever added. Valkey
    /// keeps a greater number.
    ///
    /// - Returns: whether the number was reduced. The caller must then record it, because a replica does not reduce it.
    func reduceEntriesRead(of group: StreamGroup, in value: StreamValue) -> Bool {
        guard followsRedis88, let count = group.entriesRead, count > value.state.entriesAdded else { return false }
        group.entriesRead = value.state.entriesAdded
        return true
    }
}

/// The options of XGROUP CREATE and SETID: `[MKSTREAM] [ENTRIESREAD count]`
private struct GroupOptions {
    private(set) var makesStream = false
    /// The number of entries that the group has read; nil if it is unknown.
    private(set) var entriesRead: Int64?

    init(_ call: Call, mayMakeStream: Bool) throws(CommandError) {
        var index = 5
        while index < call.arguments.count {
            if mayMakeStream, call.arguments[index].isWord("MKSTREAM") {
                makesStream = true
                index += 1
            } else if call.arguments[index].isWord("ENTRIESREAD"), index + 1 < call.arguments.count {
                let count = try call.integer(index + 1)
                guard count >= -1 else { throw .text("ERR value for ENTRIESREAD must be positive or -1") }
                entriesRead = count < 0 ? nil : count
                index += 2
            } else {
                throw .subcommandSyntax
            }
        }
    }
}
