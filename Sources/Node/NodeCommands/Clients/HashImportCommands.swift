// HIMPORT of Redis 8.10, which creates many hashes with the same fields. A client sends the names of the fields only
// once.
//
// The client's connection stores the names. The result is an ordinary hash, as HSET would create it.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer

enum HashImportCommands {
    static let all = [himport]

    static let himport = Command(
        "himport",
        "A container for commands that create many hashes with the same fields.",
        group: .hash,
        since: "8.10.0",
        categories: ["hash"],
        subcommands: [prepare, set, discard, discardAll]
    )

    private static let prepare = Command(
        "himport|prepare",
        "Sets the names of the fields for this connection.",
        arity: .atLeast(4),
        flags: .denyoom,
        group: .hash,
        since: "8.10.0",
        complexity: "O(N*log(N)) where N is the number of fields",
        tips: ["request_policy:all_shards"],
        scope: .nothing,
        syntax: "<fieldset-name> <field>..."
    ) { call throws(CommandError) in
        let fields = call.arguments.from(3).arrays
        guard Set(fields).count == fields.count else { throw .text("ERR duplicate field name") }
        try call.withFieldsets { $0.insert(fields, under: call.arguments[2]) }
        call.reply.ok()
    }

    private static let set = Command(
        "himport|set",
        "Creates a hash with prepared fields and the given values.",
        arity: .atLeast(5),
        keys: .one(at: 2, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: .needsItsConnection,
        group: .hash,
        since: "8.10.0",
        complexity: "O(N) where N is the number of fields",
        syntax: "<key:key> <fieldset-name> <value>..."
    ) { call throws(CommandError) in
        guard let fields = try call.withFieldsets({ $0[call.arguments[3]] }) else {
            throw .text("ERR no such fieldset")
        }
        guard fields.count == call.arguments.count - 4 else {
            throw .text("ERR value count does not match fieldset field count")
        }
        let key = call.key(2)
        if let entry = call.lookUp(key), entry.type != .hash { throw .wrongType }
        let keyspace = call.keyspace(of: key)
        let made = keyspace.makeDetached(HashValue.self, key: key.bytes) { hash in
            hash.prepare(for: fields.count)
            for (index, field) in fields.enumerated() {
                field.withBytes { _ = hash.set($0, to: call.arguments[4 + index]) }
            }
        }
        keyspace.overwrite(key, in: call.database, with: made)
        call.didChange(key, .hash("hset"))
        if call.isRecorded { propagate(fields, key, call) }
        call.reply.ok()
    }

    /// Records the new hash as DEL and HSET, because replicas do not know the fields that the client has prepared.
    private static func propagate(_ fields: [[UInt8]], _ key: Key, _ call: Call) {
        call.propagate("DEL", key)
        call.propagating("HSET", key) { effect in
            for (index, field) in fields.enumerated() {
                field.withBytes { effect.add($0) }
                effect.add(call.arguments[4 + index])
            }
        }
        call.propagateBlessing(of: key)
    }

    private static let discard = Command(
        "himport|discard",
        "Discards prepared fields.",
        arity: .exactly(3),
        flags: [],
        group: .hash,
        since: "8.10.0",
        complexity: "O(N) where N is the number of fields",
        tips: ["request_policy:all_shards"],
        scope: .nothing,
        syntax: "<fieldset-name>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.withFieldsets { $0.remove(call.arguments[2]) } ? 1 : 0)
    }

    private static let discardAll = Command(
        "himport|discardall",
        "Discards all prepared fields of this connection.",
        arity: .exactly(2),
        flags: [],
        group: .hash,
        since: "8.10.0",
        complexity: "O(N) where N is the number of lists of fields",
        tips: ["request_policy:all_shards"],
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.integer(try call.withFieldsets { exchange(&$0, with: Fieldsets()).count })
    }
}
