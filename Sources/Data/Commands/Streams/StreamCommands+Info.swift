// XINFO, which describes a stream, its groups and their consumers.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xinfo = Command(
        "xinfo",
        "A container for commands that show information about streams.",
        group: .stream,
        since: "5.0.0",
        helpCategories: ["stream"],
        subcommands: [stream, groups, consumers]
    )

    private static let stream = Command(
        "xinfo|stream",
        "Shows information about a stream. With FULL, also shows its entries, groups and consumers.",
        arity: .atLeast(3),
        keys: .one(at: 2, [.readOnly, .access]),
        flags: [.readonly],
        group: .stream,
        since: "5.0.0",
        history: [
            "6.0.0": "Takes `FULL`.",
            "7.0.0":
                "Shows `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, `entries-read` and `lag`.",
            "7.2.0": "Shows `active-time`. `seen-time` is the time of the last attempt to read or claim.",
        ],
        syntax: "<key:key> [full-block{FULL [COUNT <count:integer>]}]"
    ) { call throws(CommandError) in
        guard let value = try call.read(call.key(2), as: StreamValue.self) else { throw .noSuchKey }
        let most = try fullCount(call)
        guard let most else { return replySummary(call, value) }
        replyFull(call, value, atMost: most)
    }

    private static let groups = Command(
        "xinfo|groups",
        "Shows the consumer groups of a stream.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly, .access]),
        flags: [.readonly],
        group: .stream,
        since: "5.0.0",
        history: ["7.0.0": "Shows `entries-read` and `lag`."],
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let value = try call.read(call.key(2), as: StreamValue.self) else { throw .noSuchKey }
        call.reply.array(value.groupCount)
        value.forEachGroup { group in
            call.reply.map(6)
            call.reply.bulk("name")
            call.reply.bulk(group.name)
            call.reply.bulk("consumers")
            call.reply.integer(group.consumerCount)
            call.reply.bulk("pending")
            call.reply.integer(group.pendingCount)
            replyProgress(call.reply, of: group, in: value)
        }
    }

    private static let consumers = Command(
        "xinfo|consumers",
        "Shows the consumers of a consumer group.",
        arity: .exactly(4),
        keys: .one(at: 2, [.readOnly, .access]),
        flags: [.readonly],
        group: .stream,
        since: "5.0.0",
        history: ["7.2.0": "Shows `inactive`. `idle` counts from the last attempt to read or claim."],
        tips: ["nondeterministic_output"],
        syntax: "<key:key> <group>"
    ) { call throws(CommandError) in
        guard let value = try call.read(call.key(2), as: StreamValue.self) else { throw .noSuchKey }
        guard let group = value.group(named: call.arguments[3]) else { throw .noSuchGroup(at: 3, ofKeyAt: 2) }
        let now = call.now
        call.reply.array(group.consumerCount)
        group.forEachConsumer { consumer in
            call.reply.map(4)
            call.reply.bulk("name")
            call.reply.bulk(consumer.name)
            call.reply.bulk("pending")
            call.reply.integer(consumer.pendingCount)
            call.reply.bulk("idle")
            call.reply.integer(max(0, now &- consumer.seenTime))
            call.reply.bulk("inactive")
            call.reply.integer(consumer.activeTime < 0 ? -1 : max(0, now &- consumer.activeTime))
        }
    }

    /// Returns the maximum number of entries that FULL shows; 0 for all, nil without FULL.
    private static func fullCount(_ call: Call) throws(CommandError) -> Int? {
        let arguments = call.arguments
        guard arguments.count > 3 else { return nil }
        guard arguments[3].isWord("FULL"), arguments.count == 4 || arguments.count == 6 else {
            throw .subcommandSyntax
        }
        guard arguments.count == 6 else { return 10 }
        guard arguments[4].isWord("COUNT") else { throw .subcommandSyntax }
        let count = try call.integer(5)
        return count < 0 ? 10 : Int(count)
    }

    // MARK: Parts of the replies

    /// Begins the map of XINFO STREAM with the fields that appear with and without FULL. The caller adds `more` pairs.
    private static func openMap(_ call: Call, _ value: StreamValue, more: Int) {
        let (reply, state) = (call.reply, value.state)
        let limits = value.messageLimits ?? (call.followsRedis88 ? call.keyspace.limits.streamMessages : nil)
        reply.map(7 + (limits == nil ? 0 : 6) + more)
        reply.bulk("length")
        reply.integer(state.count)
        reply.bulk("radix-tree-keys")
        reply.integer(value.blockCount)
        reply.bulk("radix-tree-nodes")
        reply.integer(value.nodeCount)
        reply.bulk("last-generated-id")
        reply.bulk(state.lastID)
        reply.bulk("max-deleted-entry-id")
        reply.bulk(state.maxDeletedID)
        reply.bulk("entries-added")
        reply.integer(state.entriesAdded)
        reply.bulk("recorded-first-entry-id")
        reply.bulk(state.firstID)
        if let limits { replyMessages(reply, value, limits, now: call.now) }
    }

    /// Writes the limits and counters of idempotent XADD (IDMP) as six pairs.
    private static func replyMessages(_ reply: ReplyBuffer, _ value: StreamValue, _ limits: MessageLimits, now: Int64) {
        let (counts, remembered) = (value.messageCounts, value.remembered(at: now))
        reply.bulk("idmp-duration")
        reply.integer(limits.seconds)
        reply.bulk("idmp-maxsize")
        reply.integer(limits.count)
        reply.bulk("pids-tracked")
        reply.integer(remembered.producers)
        reply.bulk("iids-tracked")
        reply.integer(remembered.messages)
        reply.bulk("iids-added")
        reply.integer(counts.added)
        reply.bulk("iids-duplicates")
        reply.integer(counts.repeated)
    }

    private static func replySummary(_ call: Call, _ value: StreamValue) {
        let reply = call.reply
        openMap(call, value, more: 3)
        reply.bulk("groups")
        reply.integer(value.groupCount)
        reply.bulk("first-entry")
        if !reply.entry(value.state.firstID, of: value) { reply.null() }
        reply.bulk("last-entry")
        guard value.count > 0 else { return reply.null() }
        value.forEach(backwards: true) {
            reply.entry($0, more: 0)
            return false
        }
    }

    private static func replyFull(_ call: Call, _ value: StreamValue, atMost most: Int) {
        let (reply, followsRedis88) = (call.reply, call.followsRedis88)
        openMap(call, value, more: 2)
        reply.bulk("entries")
        reply.entries(of: value, atMost: most)
        reply.bulk("groups")
        reply.array(value.groupCount)
        value.forEachGroup { group in
            let releasedCount = group.releasedCount
            reply.map(followsRedis88 || releasedCount > 0 ? 8 : 7)
            reply.bulk("name")
            reply.bulk(group.name)
            replyProgress(reply, of: group, in: value)
            reply.bulk("pel-count")
            reply.integer(group.pendingCount)
            if followsRedis88 { replyReleasedCount(reply, releasedCount) }
            reply.bulk("pending")
            replyPending(reply, of: group, atMost: most)
            reply.bulk("consumers")
            reply.array(group.consumerCount)
            group.forEachConsumer { replyFull(reply, $0, of: group, atMost: most) }
            // At the end, the field does not disturb clients that read the others by their positions.
            if !followsRedis88, releasedCount > 0 { replyReleasedCount(reply, releasedCount) }
        }
    }

    private static func replyReleasedCount(_ reply: ReplyBuffer, _ count: Int) {
        reply.bulk("nacked-count")
        reply.integer(count)
    }

    private static func replyFull(
        _ reply: ReplyBuffer,
        _ consumer: StreamConsumer,
        of group: StreamGroup,
        atMost most: Int
    ) {
        reply.map(5)
        reply.bulk("name")
        reply.bulk(consumer.name)
        reply.bulk("seen-time")
        reply.integer(consumer.seenTime)
        reply.bulk("active-time")
        reply.integer(consumer.activeTime)
        reply.bulk("pel-count")
        reply.integer(consumer.pendingCount)
        reply.bulk("pending")
        replyPending(reply, of: group, consumer, atMost: most)
    }

    /// Writes how far a group has read the stream.
    private static func replyProgress(_ reply: ReplyBuffer, of group: StreamGroup, in value: StreamValue) {
        reply.bulk("last-delivered-id")
        reply.bulk(group.lastID)
        reply.bulk("entries-read")
        replyKnown(reply, group.entriesRead)
        reply.bulk("lag")
        replyKnown(reply, value.lag(of: group))
    }

    private static func replyKnown(_ reply: ReplyBuffer, _ number: Int64?) {
        if let number { reply.integer(number) } else { reply.null() }
    }

    /// Replies with the pending entries of `consumer`. If `consumer` is nil, replies with those of the whole group,
    /// each with the name of its owner. `most` limits their number unless it is 0.
    private static func replyPending(
        _ reply: ReplyBuffer,
        of group: StreamGroup,
        _ consumer: StreamConsumer? = nil,
        atMost most: Int
    ) {
        let opening = reply.openArray()
        var count = 0
        group.forEachPending(of: consumer) { pending in
            reply.array(consumer == nil ? 4 : 3)
            reply.bulk(pending.id)
            if consumer == nil { reply.owner(of: pending) }
            reply.integer(pending.deliveryTime)
            reply.integer(pending.deliveryCount)
            count += 1
            return count != most
        }
        reply.closeArray(opening, count: count)
    }
}
