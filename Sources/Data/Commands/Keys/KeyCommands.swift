// Commands about keys with values of any type: removing, checking, renaming, copying and moving them.

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

public enum KeyCommands {
    public static let all = [
        del, unlink, exists, type, touch, rename, renamenx, copy, move,
        expire, pexpire, expireat, pexpireat, ttl, pttl, expiretime, pexpiretime, persist,
        keys, scan, randomkey, dbsize, flushdb, flushall, swapdb,
        object, dump, restore, restoreAsking, bless,
    ]

    // MARK: Removing

    static let del = Command(
        "del",
        "Deletes keys.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.remove, .delete]),
        flags: .write,
        traits: .ignoresValues,
        routing: .split(.sum),
        group: .generic,
        since: "1.0.0",
        complexity:
            "O(N) where N is the number of keys, and O(M) for a value with M elements; O(1) for a string",
        tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        remove(call, lazily: call.keyspace.lazyFreeing.contains(.deletion))
    }

    static let unlink = Command(
        "unlink",
        "Deletes keys and frees the memory of large values later, in small steps.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.remove, .delete]),
        flags: [.write, .fast],
        traits: .ignoresValues,
        routing: .split(.sum),
        group: .generic,
        since: "4.0.0",
        complexity: "O(1) for each key, and O(N) in the background, where N is the number of the values' elements",
        tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        remove(call, lazily: true)
    }

    private static func remove(_ call: Call, lazily: Bool) {
        var count = 0
        for index in 1..<call.arguments.count {
            let key = call.key(index)
            guard call.keyspace(of: key).remove(key, in: call.database, lazily: lazily) else { continue }
            call.didChange(key, .deleted)
            count += 1
        }
        call.reply.integer(count)
    }

    // MARK: Checking

    static let exists = Command(
        "exists",
        "Counts how many of the given keys exist.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly]),
        flags: [.readonly, .fast],
        traits: .ignoresValues,
        routing: .split(.sum),
        group: .generic,
        since: "1.0.0",
        history: ["3.0.3": "Takes several keys."],
        complexity: "O(N) where N is the number of keys",
        tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        var count = 0
        for index in 1..<call.arguments.count where call.peek(call.key(index)) != nil { count += 1 }
        call.reply.integer(count)
    }

    static let type = Command(
        "type",
        "Returns the type of a key's value.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        traits: .ignoresValues,
        group: .generic,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.simple(call.peek(call.key(1))?.typeName ?? "none")
    }

    static let touch = Command(
        "touch",
        "Updates the last access time of keys and counts those that exist.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly]),
        flags: [.readonly, .fast],
        traits: .ignoresValues,
        routing: .split(.sum),
        group: .generic,
        since: "3.2.1",
        complexity: "O(N) where N is the number of keys",
        tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        // CLIENT NO-TOUCH does not apply to this command.
        let notesAccess = exchange(&call.notesAccess, with: true)
        defer { call.notesAccess = notesAccess }
        var count = 0
        for index in 1..<call.arguments.count {
            let key = call.key(index)
            if call.peek(key) != nil, call.lookUpKey(key) != nil { count += 1 }
        }
        call.reply.integer(count)
    }

    // MARK: Renaming, copying and moving

    static let rename = Command(
        "rename",
        "Renames a key. An existing key with the new name is replaced.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.overwrite, .update]),
        flags: .write,
        group: .generic,
        since: "1.0.0",
        syntax: "<key:key> <newkey:key>"
    ) { call throws(CommandError) in
        _ = try rename(call, replacing: true)
        call.reply.ok()
    }

    static let renamenx = Command(
        "renamenx",
        "Renames a key if no key has the new name.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.overwrite, .insert]),
        flags: [.write, .fast],
        group: .generic,
        since: "1.0.0",
        history: ["3.2.0": "The two names may be equal."],
        syntax: "<key:key> <newkey:key>"
    ) { call throws(CommandError) in
        if try rename(call, replacing: false) { call.reply.integer(1) } else { call.storeNothing(0) }
    }

    /// - Returns: whether the key was renamed.
    private static func rename(_ call: Call, replacing: Bool) throws(CommandError) -> Bool {
        let (source, target) = (call.key(1), call.key(2))
        guard let type = call.lookUp(source)?.type else { throw .noSuchKey }
        guard !source.bytes.isEqual(to: target.bytes) else { return false }
        guard replacing || call.lookUp(target) == nil else { return false }
        if call.isClusterEnabled, source.slot != target.slot, !call.host.isReplaying,
            let value = call.peek(source, reportsMiss: false)?.box?.anyValue as? any LinkedValue
        {
            try Swift.type(of: value).checkMayLeaveSlot(source, call)
        }
        let former = call.isObserved ? call.type(of: target) : nil
        guard let entry = call.keyspace(of: source).take(source, in: call.database) else { throw .noSuchKey }
        call.keyspace(of: target).attach(entry, as: target, in: call.database)
        call.notify(.new, target)
        call.didRename(source, to: target)
        call.notifyReplacement(of: former, by: type, target)
        return true
    }

    static let copy = Command(
        "copy",
        "Copies a key with its value and expiry.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        .one(at: 2, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: .hasDatabaseOption,
        group: .generic,
        since: "6.2.0",
        complexity: "O(N) where N is the number of elements of a collection; O(1) for a string",
        syntax: "<source:key> <destination:key> [DB <destination-db:integer>] [REPLACE]",
        usesOtherDatabases: true
    ) { call throws(CommandError) in
        var (database, replaces) = (call.database, false)
        var index = 3
        while index < call.arguments.count {
            if call.arguments[index].isWord("REPLACE") {
                replaces = true
            } else if call.arguments[index].isWord("DB"), index + 1 < call.arguments.count {
                index += 1
                database = try call.databaseNumber(index)
            } else {
                throw .syntax
            }
            index += 1
        }
        guard !call.hasOneClusterDatabase || database == 0 else {
            throw .text("ERR Copying to another database is not allowed in cluster mode")
        }
        let (source, target) = (call.key(1), call.key(of: call.arguments[2], in: database))
        guard database != call.database || !source.bytes.isEqual(to: target.bytes) else { throw .sameObject }

        guard let original = call.read(source) else { return call.storeNothing(0) }
        let allowsCopy = original.box?.format?.allowsCopy != false
        // A large copy moves to a thread of its own, but that is only possible for keys of a single database.
        if database == call.database, !call.keyspace(of: source).isQuickToClone(original) {
            try call.prepareToCopy(original, of: source)
        }
        let keyspace = call.keyspace(of: target)
        let type = original.type
        let former = call.type(of: target, database: database)
        guard replaces || former == nil else { return call.storeNothing(0) }
        keyspace.makeRoom(forCopyOf: original)
        guard allowsCopy else { throw .text("ERR not supported for this module key") }
        guard let entry = call.keyspace(of: source).duplicate(source, in: call.database) else {
            return call.reply.integer(0)
        }
        keyspace.attach(entry, as: target, in: database)
        call.didChange(target, database: database)
        call.notify(.new, target, database: database)
        call.notify(.generic("copy_to"), target, database: database)
        call.notifyReplacement(of: former, by: type, target, database: database)
        call.reply.integer(1)
    }

    static let move = Command(
        "move",
        "Moves a key to another database.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .fast],
        traits: .hasDatabaseAfterKey,
        group: .generic,
        since: "1.0.0",
        history: ["9.2.0": "Takes `REPLACE`."],
        syntax: "<key:key> <db:integer> [REPLACE@9.2.0]",
        usesOtherDatabases: true
    ) { call throws(CommandError) in
        let replaces = call.arguments.count == 4 && call.arguments[3].isWord("REPLACE")
        guard replaces || call.arguments.count == 3 else { throw .wrongArity }
        guard !call.hasOneClusterDatabase else { throw .text("ERR MOVE is not allowed in cluster mode") }
        let database = try call.databaseNumber(2)
        guard database != call.database else { throw .sameObject }
        let (key, target) = (call.key(1), call.key(of: call.arguments[1], in: database))
        let keyspace = call.keyspace(of: target)
        guard let type = call.lookUp(key)?.type else { return call.storeNothing(0) }
        let former = call.type(of: target, database: database)
        guard replaces || former == nil,
            let entry = call.keyspace(of: key).take(key, in: call.database)
        else { return call.storeNothing(0) }
        keyspace.attach(entry, as: target, in: database)
        call.notify(.new, target, database: database)
        call.didChange(key, .generic("move_from"))
        call.didChange(target, database: database)
        call.notify(.generic("move_to"), target, database: database)
        call.notifyReplacement(of: former, by: type, target, database: database)
        if replaces {
            // Older replicas lack the option.
            if former != nil { call.effects?.add("UNLINK", target, in: database) }
            call.propagate("MOVE", key, database)
        }
        call.reply.integer(1)
    }
}

extension Call {
    /// Returns the argument at `index` as the number of a database. In a cluster with only one database, the upper
    /// bound is not checked, so that the caller can reply with the error for cluster mode.
    func databaseNumber(_ index: Int) throws(CommandError) -> Int {
        let number = try integer32(index)
        guard number >= 0, hasOneClusterDatabase || number < selectableDatabaseCount else { throw .databaseOutOfRange }
        return number
    }
}
