// DUMP and RESTORE, which copy values between servers.

internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol

extension KeyCommands {
    static let dump = Command(
        "dump",
        "Returns the value of a key in the format that RESTORE reads.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .generic,
        since: "2.6.0",
        complexity: "O(1) to find the key, O(N*M) for N elements of M bytes; O(1*M), so O(1), for a string",
        tips: ["nondeterministic_output"],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let entry = call.read(key) else { return call.reply.null() }
        try call.prepareToCopy(entry, of: key)
        let payload = DumpPayload.encode(entry, in: call.keyspace(of: key), version: call.host.payloadVersion)
        payload.withBytes { call.reply.bulk($0) }
    }

    static let restore = Command(
        "restore",
        "Creates a key from the output of DUMP.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.overwrite, .update]),
        flags: [.write, .denyoom],
        traits: [.takesSize, .usesClock],
        group: .generic,
        since: "2.6.0",
        history: restoreHistory,
        complexity: restoreComplexity,
        categories: ["keyspace", "dangerous"],
        syntax: restoreSyntax
    ) { call throws(CommandError) in
        try restore(call)
    }

    static let restoreAsking = Command(
        "restore-asking",
        "Works like RESTORE, but also for a slot that is being imported. MIGRATE uses it.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.overwrite, .update]),
        flags: [.write, .denyoom, .asking],
        group: .server,
        since: "3.0.0",
        history: restoreHistory,
        status: .system,
        complexity: restoreComplexity,
        categories: ["keyspace", "dangerous"],
        syntax: restoreSyntax
    ) { call throws(CommandError) in
        try restore(call)
    }

    private static let restoreComplexity = """
        O(1) to make the key, O(N*M) for a value of N elements of M bytes: O(1*M), so O(1), for a string, and \
        O(N*M*log(N)) for a sorted set, whose elements cost O(log(N)) each
        """

    private static let restoreHistory: Command.History = [
        "3.0.0": "Takes `REPLACE`.", "5.0.0": "Takes `ABSTTL`.", "5.0.0": "Takes `IDLETIME` and `FREQ`.",
    ]

    private static let restoreSyntax = """
        <key:key> <ttl:integer> <serialized-value> [REPLACE@3.0.0] [ABSTTL@5.0.0]
        [IDLETIME <seconds:integer@5.0.0>] [FREQ <frequency:integer@5.0.0>]
        """

    private static func restore(_ call: Call) throws(CommandError) {
        let options = try RestoreOptions(call)
        let key = call.key(1)
        let keyspace = call.keyspace(of: key)
        let isMoved = call.command.flags.contains(.asking) && call.host.presence(ofSlot: key.slot) == .importing
        let keepsExpired = isMoved && call.mayBeStaleCopy(key)
        func exists() -> Bool {
            keepsExpired
                ? keyspace.hasLivingEntry(key, in: call.database)
                : keyspace.contains(key, in: call.database, writing: true)
        }
        guard options.replaces || !exists() else { throw .text("BUSYKEY Target key name already exists.") }
        try keyspace.withLazyExpiry(keepsExpired ? .ignore : keyspace.lazyExpiry) { () throws(CommandError) in
            try store(key, in: keyspace, options, isMoved: isMoved, call)
        }
    }

    private static func store(_ key: Key, in keyspace: Keyspace, _ options: RestoreOptions, isMoved: Bool, _ call: Call)
        throws(CommandError)
    {
        let lifetime = try call.integer(2)
        guard lifetime >= 0 else { throw .text("ERR Invalid TTL value, must be >= 0") }
        // The greatest time can overflow on the way to another node, and such a key must still move. From a primary or
        // a file, a time that overflows is in the past, as it was for the server that wrote it.
        let (sum, isTooFar) = lifetime.addingReportingOverflow(options.isTimeAbsolute ? 0 : keyspace.now)
        guard !isTooFar || isMoved || call.host.isReplaying else { throw .invalidExpireTime }
        let expiry = isTooFar && isMoved ? Int64.max : sum
        keyspace.makeRoom(forValueOf: call.arguments[3].count)
        let room = call.host.roomForMoved(key)
        let entry = try decode(call.arguments[3], key, expiry: lifetime == 0 ? nil : expiry, in: keyspace, call.host)
        if entry.withEntry({ $0.isVolatileSet }) {
            try call.requireUpgradedCluster()
        }
        if lifetime != 0, expiry <= keyspace.now, keyspace.lazyExpiry == .remove {
            if keyspace.remove(key, in: call.database) {
                call.didChange(key, .deleted)
                call.propagate("DEL", key)
            }
            // The source has left the expiry to this node.
            if isMoved { call.notify(.expired, key) }
            return call.reply.ok()
        }
        if let room, case let needed = entry.withEntry({ keyspace.memoryUsage(of: $0) }), needed > room,
            !call.host.borrowRoom(needed - room, canBecomeCold: entry.withEntry { $0.canBecomeCold })
        {
            let reason = "the key needs \(needed) bytes, and \(max(0, room)) are free below maxmemory"
            call.host.report("A moved key was refused: \(reason)")
            return call.reply.error("OOM The target has too little memory: \(reason)")
        }
        let former = call.isObserved ? call.type(of: key) : nil
        let type = entry.withEntry { $0.type }
        // Older replicas and versions can read the same value in its plain form.
        let plain =
            call.isRecorded && DumpPayload.hasCompactForm(call.arguments[3])
            ? entry.withEntry { DumpPayload.encode($0, in: keyspace) } : nil
        keyspace.overwrite(key, in: call.database, with: entry)
        call.didChange(key, .generic("restore"), isNew: true)
        call.notifyReplacement(of: former, by: type, key)
        // This must follow `attach`, because `attach` counts as an access under some eviction policies.
        options.noteAccess(of: key, in: keyspace, database: call.database)
        if isMoved { call.propagateMove() }
        func propagate(_ payload: Bytes) {
            call.propagate("RESTORE", key, lifetime == 0 ? 0 : expiry, payload, "REPLACE", "ABSTTL")
        }
        if let plain { plain.withBytes(propagate) } else { propagate(call.arguments[3]) }
        call.reply.ok()
    }

    private static func decode(
        _ payload: Bytes,
        _ key: Key,
        expiry: Int64?,
        in keyspace: Keyspace,
        _ host: any CallHost
    ) throws(CommandError) -> DetachedEntry {
        do throws(DumpError) {
            return try DumpPayload.decode(payload, key: key.bytes, expiry: expiry, in: keyspace, host.payloadRules)
        } catch {
            guard case .content = error else { throw .text("ERR DUMP payload version or checksum are wrong") }
            host.report("RESTORE was refused. \(error.description(of: payload))")
            throw .text("ERR Bad data format")
        }
    }
}

extension Call {
    /// Whether the source of a move may still serve the key, as after a MIGRATE that has timed out. The commands of the
    /// move then leave an expired key in place, because the readers of the archive would apply its DEL.
    func mayBeStaleCopy(_ key: Key) -> Bool { host.isArchived && host.presence(ofSlot: key.slot) == .importing }
}

/// The options after the payload of RESTORE.
private struct RestoreOptions {
    private(set) var replaces = false
    private(set) var isTimeAbsolute = false
    private var idleSeconds: Int64?
    private var frequency: UInt8?

    init(_ call: Call) throws(CommandError) {
        var index = 4
        while index < call.arguments.count {
            let word = call.arguments[index]
            let hasValue = index + 1 < call.arguments.count
            if word.isWord("REPLACE") {
                replaces = true
            } else if word.isWord("ABSTTL") {
                isTimeAbsolute = true
            } else if word.isWord("IDLETIME"), hasValue, frequency == nil {
                index += 1
                let seconds = try call.integer(index)
                guard seconds >= 0 else { throw .text("ERR Invalid IDLETIME value, must be >= 0") }
                idleSeconds = seconds
            } else if word.isWord("FREQ"), hasValue, idleSeconds == nil {
                index += 1
                guard let counter = UInt8(exactly: try call.integer(index)) else {
                    throw .text("ERR Invalid FREQ value, must be >= 0 and <= 255")
                }
                frequency = counter
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    /// Applies IDLETIME or FREQ to the new entry. An LFU eviction policy ignores IDLETIME; other policies ignore FREQ.
    func noteAccess(of key: Key, in keyspace: Keyspace, database: Int) {
        guard let entry = keyspace.lookUp(key, in: database, touching: false) else { return }
        if let idleSeconds { keyspace.setIdleSeconds(Int(idleSeconds), of: entry) }
        if let frequency { keyspace.setFrequency(frequency, of: entry) }
    }
}
