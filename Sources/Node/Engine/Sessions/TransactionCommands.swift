// MULTI, EXEC, DISCARD, WATCH and UNWATCH.

public import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

public enum TransactionCommands {
    public static let all = [multi, exec, discard, watch, unwatch]

    public static let multi = Command(
        "multi",
        "Begins a transaction. The next commands are queued until EXEC.",
        arity: .exactly(1),
        flags: [.noscript, .loading, .stale, .fast, .allowBusy, .transactional],
        group: .transactions,
        since: "1.2.0",
        scope: .nothing
    ) { call throws(CommandError) in
        // The queued commands stay queued.
        guard call.session.transaction == nil else { throw .text("ERR MULTI calls can not be nested") }
        call.session.transaction = Transaction()
        call.session.obstacles.insert(.transaction)
        call.reply.ok()
    }

    public static let exec = Command(
        "exec",
        "Runs the queued commands without interruption, if all conditions hold.",
        arity: .atLeast(1),
        flags: [.noscript, .loading, .stale, .skipSlowlog, .transactional],
        routing: .transaction,
        group: .transactions,
        since: "1.2.0",
        history: ["9.2.0": "Takes conditions."],
        complexity: "Depends on commands in the transaction",
        scope: .transaction,
        syntax: """
            [condition(IFEQ equal{<key:key> <value>} | IFNE different{<key:key> <value>} | NX <missing-key:key> |
            XX <existing-key:key>)...]
            """
    ) { call throws(CommandError) in
        call.executor.runTransaction(call.session)
    }

    static let discard = Command(
        "discard",
        "Ends the transaction without running the queued commands.",
        arity: .exactly(1),
        flags: [.noscript, .loading, .stale, .fast, .allowBusy, .transactional],
        group: .transactions,
        since: "2.0.0",
        complexity: "O(N), when N is the number of queued commands",
        scope: .nothing
    ) { call throws(CommandError) in
        guard call.session.transaction != nil else { throw .text("ERR DISCARD without MULTI") }
        call.executor.endTransaction(call.session)
        call.reply.ok()
    }

    static let watch = Command(
        "watch",
        "Makes the next EXEC fail if one of these keys is changed before it.",
        arity: .atLeast(2),
        keys: .all(from: 1, [.readOnly]),
        flags: [.noscript, .loading, .stale, .fast, .allowBusy, .transactional],
        traits: .ignoresValues,
        routing: .watch,
        group: .transactions,
        since: "2.2.0",
        complexity: "O(1) for every key.",
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        let session = call.session
        guard session.transaction == nil else { throw .text("ERR WATCH inside MULTI is not allowed") }
        guard !session.watches.contains(where: \.isBroken) else { return call.reply.ok() }
        var items: [Watch.Item] = []
        for index in 1..<call.arguments.count {
            let key = call.key(index)
            let watched = KeyName(key.bytes.array, in: call.database)
            guard session.watchedKeys.insert(watched).inserted else { continue }
            let wasThere = call.keyspace(of: key).contains(key, in: call.database)
            let partition = call.executor.core.partitions.partition(ofSlot: key.slot)
            items.append(Watch.Item(key: watched, partition: partition, wasThere: wasThere))
        }
        if !items.isEmpty { call.executor.watch(items, session) }
        call.reply.ok()
    }

    static let unwatch = Command(
        "unwatch",
        "Ends all watches of this connection.",
        arity: .exactly(1),
        flags: [.noscript, .loading, .stale, .fast, .allowBusy],
        group: .transactions,
        since: "2.2.0",
        scope: .nothing
    ) { call throws(CommandError) in
        call.executor.unwatch(call.session)
        call.reply.ok()
    }
}
