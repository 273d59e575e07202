// OBJECT, which shows how the value of a key is stored, and how often it is used or when it was last used.

internal import ApusKeyspace
internal import ApusProtocol

extension KeyCommands {
    static let object = Command(
        "object",
        "A container for commands that show how values are stored.",
        traits: [.inspectsKeys, .ignoresValues],
        group: .generic,
        since: "2.2.3",
        helpSince: "6.2.0",
        helpCategories: ["keyspace"],
        subcommands: [encoding, frequency, idleTime, referenceCount]
    )

    private static let encoding = Command(
        "object|encoding",
        "Returns the internal encoding of a key's value.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        group: .generic,
        since: "2.2.3",
        tips: ["nondeterministic_output"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let entry = call.peek(call.key(2), reportsMiss: false) else { return call.reply.null() }
        call.reply.bulk(entry.encodingName(followsRedis70: call.followsRedis70))
    }

    private static let frequency = Command(
        "object|freq",
        "Returns how often a key is used, as a logarithmic counter.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        group: .generic,
        since: "4.0.0",
        tips: ["nondeterministic_output"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(2)
        guard let entry = call.peek(key, reportsMiss: false) else { return call.reply.null() }
        let keyspace = call.keyspace(of: key)
        guard keyspace.recordsFrequency else {
            throw .text(
                """
                ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when \
                switching between policies at runtime LRU and LFU data will take some time to adjust.
                """
            )
        }
        call.reply.integer(keyspace.frequency(entry))
    }

    private static let idleTime = Command(
        "object|idletime",
        "Returns how many seconds ago a key was last used.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        group: .generic,
        since: "2.2.3",
        tips: ["nondeterministic_output"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(2)
        guard let entry = call.peek(key, reportsMiss: false) else { return call.reply.null() }
        let keyspace = call.keyspace(of: key)
        guard !keyspace.recordsFrequency else {
            throw .text(
                """
                ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching \
                between policies at runtime LRU and LFU data will take some time to adjust.
                """
            )
        }
        call.reply.integer(keyspace.idleSeconds(entry))
    }

    private static let referenceCount = Command(
        "object|refcount",
        "Returns the reference count of a key's value.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        group: .generic,
        since: "2.2.3",
        tips: ["nondeterministic_output"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let entry = call.peek(call.key(2), reportsMiss: false) else { return call.reply.null() }
        // Redis shares small integers and reports INT_MAX for them, unless the eviction policy must know how each
        // key is used. Apus shares no integers, since they need no allocation, but gives the same reply.
        if !call.keyspace(of: call.key(2)).evictsByUse, entry.isInteger, case .integer(let number) = entry.string,
            (0..<10_000).contains(number)
        {
            return call.reply.integer(Int64(Int32.max))
        }
        call.reply.integer(1)
    }
}
