// The subcommands of DEBUG that show how keys and values are stored.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

extension DebugCommands {
    static let object = Command(
        "debug object",
        "Shows how the value of a key is stored.",
        arity: .atLeast(3),
        keys: .one(at: 2, [.readOnly]),
        flags: flags,
        traits: .forDebuggingScripts,
        group: .server,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(2)
        let keyspace = call.keyspace(of: key)
        // As in Redis, a key that has expired is shown, and not removed.
        let mode = exchange(&keyspace.lazyExpiry, with: .ignore)
        defer { keyspace.lazyExpiry = mode }
        guard let entry = keyspace.lookUp(key, in: call.database, touching: false) else { throw .noSuchKey }
        call.reply.simple(
            "Value at:0x\(String(UInt(bitPattern: key.hash.hashValue), radix: 16)) refcount:1 "
                + "encoding:\(entry.encodingName(followsRedis70: call.followsRedis70)) serializedlength:\(serializedByteCount(entry, in: keyspace)) "
                + "lru:\(entry.accessField) lru_seconds_idle:\(keyspace.idleSeconds(entry))"
        )
    }

    private static func serializedByteCount(_ entry: Entry, in keyspace: Keyspace) -> Int {
        if entry.type == .string { return entry.string.byteCount }
        return DumpPayload.encode(entry, in: keyspace).count - DumpPayload.frameByteCount
    }

    static let stringSizes = Command(
        "debug sdslen",
        "Shows the lengths of a key and of its string, and the memory of both.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: flags,
        group: .server,
        since: "2.8.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(2)
        let keyspace = call.keyspace(of: key)
        guard let entry = keyspace.lookUp(key, in: call.database, touching: false) else { throw .noSuchKey }
        guard entry.type == .string else { throw .text("ERR Not an sds encoded string.") }
        call.reply.simple(
            "key_sds_len:\(key.bytes.count), val_sds_len:\(entry.string.byteCount), "
                + "obj_alloc:\(keyspace.memoryUsage(of: entry))"
        )
    }

    static let tableSizes = Command(
        "debug htstats",
        "Shows the capacity of the hash tables of a database, and the number of their keys.",
        arity: .atLeast(3),
        flags: flags,
        group: .server,
        since: "3.2.0",
        scope: .everything,
        syntax: "<dbid:integer>"
    ) { call throws(CommandError) in
        let database = Int(try call.integer(2))
        guard (0..<call.selectableDatabaseCount).contains(database) else { throw .text("ERR Out of range database") }
        let keyspaces = call.keyspaces
        call.reply.verbatim(
            """
            [Dictionary HT]
             table size: \(keyspaces.reduce(0) { $0 + $1.capacity(of: database) })
             number of elements: \(keyspaces.reduce(0) { $0 + $1.count(in: database) })
            [Expires HT]
             number of elements: \(keyspaces.reduce(0) { $0 + $1.volatileCount(in: database) })

            """
        )
    }
}
