// BLESS, which protects single keys from eviction.

public import ApusKeyspace
internal import ApusProtocol

extension KeyCommands {
    static let bless = Command(
        "bless",
        "A container for commands that protect keys from eviction.",
        traits: .ignoresValues,
        group: .generic,
        since: "8.12.0",
        subcommands: [
            changingFlag("bless|set", "Protects a key from eviction.", isOn: true),
            changingFlag("bless|clear", "Ends the protection of a key from eviction.", isOn: false),
            blessGet, blessScan,
        ]
    )

    private static let usualBlessCount = 1024

    private static func changingFlag(_ name: String, _ summary: String, isOn: Bool) -> Command {
        Command(
            name,
            summary,
            arity: .exactly(4),
            keys: .one(at: 2, [.readWrite, .update]),
            flags: isOn ? [.write, .denyoom, .fast] : [.write, .fast],
            traits: isOn ? .completesMove : [],
            group: .generic,
            since: "8.12.0",
            categories: ["dangerous"],
            syntax: "<key:key> NO-EVICT"
        ) { call throws(CommandError) in
            guard call.arguments[3].isWord("NO-EVICT") else { throw .syntax }
            if isOn { try call.requireUpgradedCluster() }
            let key = call.key(2)
            let keyspace = call.keyspace(of: key)
            if call.mayBeStaleCopy(key), !keyspace.hasLivingEntry(key, in: call.database), !call.host.isReplaying {
                throw .noSuchKey
            }
            let isChanged = keyspace.setBlessed(isOn, key, in: call.database)
            // A snapshot omits a key that expires while it runs.
            guard isChanged != nil || call.host.isReplaying else { throw .noSuchKey }
            if isChanged == true { call.didChange(key, .generic(isOn ? "bless" : "unbless")) }
            call.reply.integer(isChanged == true ? 1 : 0)
        }
    }

    private static let blessGet = Command(
        "bless|get",
        "Returns the flags that protect a key.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly]),
        flags: [.readonly, .fast],
        group: .generic,
        since: "8.12.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let entry = call.peek(call.key(2), reportsMiss: false) else { throw .noSuchKey }
        call.reply.array(entry.isBlessed ? 1 : 0)
        if entry.isBlessed { call.reply.bulk("NO-EVICT") }
    }

    private static let blessScan = Command(
        "bless|scan",
        "Iterates over the protected keys of the database.",
        arity: .atLeast(4),
        flags: .readonly,
        routing: .cursor,
        group: .generic,
        since: "8.12.0",
        complexity: "O(1) for a step; O(N) for all, where N is the number of keys in the database",
        tips: ["nondeterministic_output", "request_policy:special", "response_policy:special"],
        scope: .cursor(at: 2) { $0.count > 4 ? ScanOptions.count(in: $0) : usualBlessCount },
        syntax: "<cursor:integer> NO-EVICT [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        let cursor = try call.scanCursor(2)
        let hasCount = call.arguments.count == 6 && call.arguments[4].isWord("COUNT")
        guard call.arguments[3].isWord("NO-EVICT"), hasCount || call.arguments.count == 4 else { throw .syntax }
        let count = hasCount ? try ScanOptions(call, from: 4, of: .keys).count : usualBlessCount
        func flag(ofDraft key: Bytes) -> Bool? { call.drafts?.isBlessed(call.key(of: key), in: call.database) }
        replyScan(from: cursor, count: count, call) { entry in
            flag(ofDraft: entry.key) ?? entry.isBlessed
        } fitsDraft: { key, _ in
            flag(ofDraft: key) == true
        }
    }
}

extension Call {
    /// Must follow recorded commands that delete a key and build it again, while the real key has kept its flag.
    public func propagateBlessing(of key: Key) {
        if keyspace(of: key).isBlessed(key, in: database) { propagate("BLESS", "SET", key, "NO-EVICT") }
    }
}
