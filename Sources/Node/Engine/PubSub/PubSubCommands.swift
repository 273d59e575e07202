// Publish/subscribe: SUBSCRIBE, PUBLISH, PUBSUB and their variants.

public import ApusCommands
internal import ApusProtocol

public enum PubSubCommands {
    public static let all = [
        subscribe, unsubscribe, psubscribe, punsubscribe, ssubscribe, sunsubscribe, publish, spublish, pubsub,
    ]

    private static let subscribing: CommandFlags = [.pubsub, .noscript, .loading, .stale]

    // MARK: Subscribing

    static let subscribe = Command(
        "subscribe",
        "Subscribes this connection to channels.",
        arity: .atLeast(2),
        flags: subscribing,
        traits: .subscribes,
        routing: .subscription,
        group: .pubsub,
        since: "2.0.0",
        complexity: "O(N) where N is the number of channels to subscribe to.",
        scope: .nothing,
        syntax: "<channel>..."
    ) { call throws(CommandError) in
        subscribe(call, .plain)
    }

    static let unsubscribe = Command(
        "unsubscribe",
        "Ends subscriptions to channels, or to all of them.",
        arity: .atLeast(1),
        flags: subscribing,
        routing: .subscription,
        group: .pubsub,
        since: "2.0.0",
        complexity: "O(N) where N is the number of channels to unsubscribe.",
        scope: .nothing,
        syntax: "[<channel>...]"
    ) { call throws(CommandError) in
        unsubscribe(call, .plain)
    }

    static let psubscribe = Command(
        "psubscribe",
        "Subscribes this connection to all channels that match a pattern.",
        arity: .atLeast(2),
        flags: subscribing,
        traits: [.subscribes, .takesPatterns],
        routing: .subscription,
        group: .pubsub,
        since: "2.0.0",
        complexity: "O(N) where N is the number of patterns to subscribe to.",
        scope: .nothing,
        syntax: "<pattern:pattern>..."
    ) { call throws(CommandError) in
        subscribe(call, .pattern)
    }

    static let punsubscribe = Command(
        "punsubscribe",
        "Ends subscriptions to patterns, or to all of them.",
        arity: .atLeast(1),
        flags: subscribing,
        routing: .subscription,
        group: .pubsub,
        since: "2.0.0",
        complexity: "O(N+M) where N is the number of the client's patterns and M that of all patterns.",
        scope: .nothing,
        syntax: "[<pattern:pattern>...]"
    ) { call throws(CommandError) in
        unsubscribe(call, .pattern)
    }

    static let ssubscribe = Command(
        "ssubscribe",
        "Subscribes this connection to shard channels.",
        arity: .atLeast(2),
        keys: .all(from: 1, .notKey),
        flags: subscribing,
        traits: .subscribes,
        routing: .subscription,
        group: .pubsub,
        since: "7.0.0",
        complexity: "O(N) where N is the number of shard channels to subscribe to.",
        syntax: "<shardchannel>..."
    ) { call throws(CommandError) in
        guard !call.executor.isInTransaction else {
            throw .text("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
        }
        subscribe(call, .sharded)
    }

    static let sunsubscribe = Command(
        "sunsubscribe",
        "Ends subscriptions to shard channels, or to all of them.",
        arity: .atLeast(1),
        keys: .all(from: 1, .notKey),
        flags: subscribing,
        routing: .subscription,
        group: .pubsub,
        since: "7.0.0",
        complexity: "O(N) where N is the number of shard channels to unsubscribe.",
        syntax: "[<shardchannel>...]"
    ) { call throws(CommandError) in
        unsubscribe(call, .sharded)
    }

    private static func subscribe(_ call: Call, _ kind: ChannelKind) {
        var missing: [[UInt8]] = []
        for index in 1..<call.arguments.count {
            if let prefix = call.executor.broker.subscribe(call.session, to: call.arguments[index], kind) {
                missing.append(prefix)
            }
            call.reply.subscription(kind.subscribingWord, call.arguments[index], call.session, kind)
        }
        guard !missing.isEmpty else { return }
        // A transaction must stay whole, so only its reply waits.
        call.executor.host.askForMessages(prefixes: missing, then: call.leaveGap())
    }

    /// Ends the subscriptions that the call names, or all of this kind. There is a reply even if there are none.
    private static func unsubscribe(_ call: Call, _ kind: ChannelKind) {
        let (session, word) = (call.session, kind.unsubscribingWord)
        for index in stride(from: 1, to: call.arguments.count, by: 1) {
            call.executor.broker.unsubscribe(session, from: call.arguments[index], kind)
            call.reply.subscription(word, call.arguments[index], session, kind)
        }
        guard call.arguments.count == 1 else { return }
        let names = session.subscriptions?[kind].names ?? []
        for name in names {
            name.withBytes {
                call.executor.broker.unsubscribe(session, from: $0, kind)
                call.reply.subscription(word, $0, session, kind)
            }
        }
        if names.isEmpty { call.reply.subscription(word, nil, session, kind) }
    }

    // MARK: Publishing

    static let publish = Command(
        "publish",
        "Sends a message to the subscribers of a channel and returns their number.",
        arity: .exactly(3),
        flags: [.pubsub, .loading, .stale, .fast, .mayReplicate],
        traits: .publishes,
        group: .pubsub,
        since: "2.0.0",
        complexity: "O(N+M) where N is the number of subscribers and M the number of patterns that can match",
        scope: .nothing,
        syntax: "<channel> <message>"
    ) { call throws(CommandError) in
        try publish(call, sharded: false)
    }

    static let spublish = Command(
        "spublish",
        "Sends a message to the subscribers of a shard channel and returns their number.",
        arity: .exactly(3),
        keys: .one(at: 1, .notKey),
        flags: [.pubsub, .loading, .stale, .fast, .mayReplicate],
        traits: .publishes,
        group: .pubsub,
        since: "7.0.0",
        complexity: "O(N) where N is the number of subscribers",
        syntax: "<shardchannel> <message>"
    ) { call throws(CommandError) in
        try publish(call, sharded: true)
    }

    private static func publish(_ call: Call, sharded: Bool) throws(CommandError) {
        guard !call.executor.core.reserves(call.arguments[1]) else {
            // An error would count as a change that this replica has failed to apply.
            if call.executor.isFollowing { return call.reply.integer(0) }
            throw .text("ERR Only the nodes publish on Sentinel's channels, unless cluster-sentinel-name is empty")
        }
        call.reply.integer(call.executor.broker.publish(call.arguments[2], to: call.arguments[1], sharded: sharded))
    }

    // MARK: Inspecting

    static let pubsub = Command(
        "pubsub",
        "A container for commands about channels and their subscribers.",
        group: .pubsub,
        since: "2.8.0",
        helpSince: "6.2.0",
        subcommands: [channels, numpat, numsub, shardchannels, shardnumsub]
    )

    private static let inspecting: CommandFlags = [.pubsub, .loading, .stale]

    private static let channels = Command(
        "pubsub|channels",
        "Returns the channels that have subscribers, or those that match a pattern.",
        arity: .atLeast(2),
        flags: inspecting,
        group: .pubsub,
        since: "2.8.0",
        complexity: "O(N) where N is the number of active channels",
        scope: .nothing,
        syntax: "[<pattern:pattern>]"
    ) { call throws(CommandError) in
        try replyNames(call, .plain)
    }

    private static let shardchannels = Command(
        "pubsub|shardchannels",
        "Returns the shard channels that have subscribers, or those that match a pattern.",
        arity: .atLeast(2),
        flags: inspecting,
        group: .pubsub,
        since: "7.0.0",
        complexity: "O(N) where N is the number of active shard channels",
        scope: .nothing,
        syntax: "[<pattern:pattern>]"
    ) { call throws(CommandError) in
        try replyNames(call, .sharded)
    }

    private static func replyNames(_ call: Call, _ kind: ChannelKind) throws(CommandError) {
        guard call.arguments.count <= 3 else { throw .subcommandSyntax }
        let names = call.executor.core.channels.names(kind).filter { name in
            call.arguments.count == 2 || name.withBytes { globMatches(call.arguments[2], $0) }
        }
        call.reply.array(names.count)
        for name in names { name.withBytes { call.reply.bulk($0) } }
    }

    private static let numpat = Command(
        "pubsub|numpat",
        "Returns the number of different patterns that have subscribers.",
        arity: .exactly(2),
        flags: inspecting,
        group: .pubsub,
        since: "2.8.0",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.integer(call.executor.core.channels.counts.patterns)
    }

    private static let numsub = Command(
        "pubsub|numsub",
        "Returns the numbers of subscribers of channels, without those of patterns.",
        arity: .atLeast(2),
        flags: inspecting,
        group: .pubsub,
        since: "2.8.0",
        complexity: "O(N) where N is the number of requested channels",
        scope: .nothing,
        syntax: "[<channel>...]"
    ) { call throws(CommandError) in
        replyCounts(call, .plain)
    }

    private static let shardnumsub = Command(
        "pubsub|shardnumsub",
        "Returns the numbers of subscribers of shard channels.",
        arity: .atLeast(2),
        flags: inspecting,
        group: .pubsub,
        since: "7.0.0",
        complexity: "O(N) where N is the number of requested shard channels",
        scope: .nothing,
        syntax: "[<shardchannel>...]"
    ) { call throws(CommandError) in
        replyCounts(call, .sharded)
    }

    private static func replyCounts(_ call: Call, _ kind: ChannelKind) {
        call.reply.array((call.arguments.count - 2) * 2)
        for index in stride(from: 2, to: call.arguments.count, by: 1) {
            call.reply.bulk(call.arguments[index])
            call.reply.integer(call.executor.core.channels.subscriberCount(of: call.arguments[index], kind))
        }
    }
}

extension ChannelKind {
    fileprivate var subscribingWord: StaticString {
        switch self {
        case .plain: "subscribe"
        case .pattern: "psubscribe"
        case .sharded: "ssubscribe"
        }
    }

    var unsubscribingWord: StaticString {
        switch self {
        case .plain: "unsubscribe"
        case .pattern: "punsubscribe"
        case .sharded: "sunsubscribe"
        }
    }
}

extension ReplyBuffer {
    /// Reports that a subscription has begun or ended.
    ///
    /// - Parameter channel: nil if there was none to end.
    func subscription(_ word: StaticString, _ channel: Bytes?, _ session: Session, _ kind: ChannelKind) {
        push(3)
        bulk(word)
        if let channel { bulk(channel) } else { null() }
        integer(session.subscriptions?.shownCount(kind) ?? 0)
    }
}
