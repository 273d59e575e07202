// XREAD and XREADGROUP, which read the entries after an id and can wait for new ones.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xread = Command(
        "xread",
        "Returns the entries after given ids from one or several streams. Can wait for new entries.",
        arity: .atLeast(4),
        keys: .pairedAfterStreams(from: 1),
        flags: [.readonly, .blocking, .movableKeys],
        routing: .allReady,
        group: .stream,
        since: "5.0.0",
        history: ["8.10.0": "Takes `MAXCOUNT` and `MAXSIZE`."],
        complexity: "O(N) for N streams, and O(M) for M entries of each, so O(1) for a fixed COUNT",
        syntax: """
            [COUNT <count:integer>] [MAXCOUNT <maxcount:integer@8.10.0>] [MAXSIZE <maxsize:integer@8.10.0>]
            [BLOCK <milliseconds:integer>] STREAMS streams{<key:key>... <id>...}
            """
    ) { call throws(CommandError) in
        let request = try ReadRequest(call, groupIsRequired: false)
        for index in request.keys {
            let value = try call.read(call.key(index), as: StreamValue.self)
            _ = try request.start(of: index, in: value, call)
        }
        if request.isPeek { return try request.peek(call) }
        var output = StreamsReply(call.reply, request.budget, count: request.count)
        for index in request.keys where output.allowsStream {
            guard let value = try call.find(call.key(index), as: StreamValue.self) else {
                call.notify(.miss, call.key(index))
                continue
            }
            let start = try request.start(of: index, in: value, call)
            guard value.lastValidID > start, let first = start.next else { continue }
            output.openStream(call.arguments[index])
            value.forEach(from: first) { entry in
                guard output.admitEntry() else { return false }
                call.reply.entry(entry)
                return output.allowsEntry
            }
            output.closeStream()
        }
        if output.close() { return }
        guard try request.waits(call) else { return call.reply.nullArray() }
    }

    static let xreadgroup = Command(
        "xreadgroup",
        "Returns new or pending entries to a consumer of a group. Can wait for new entries.",
        arity: .atLeast(7),
        keys: .pairedAfterStreams(from: 4),
        flags: [.write, .blocking, .movableKeys],
        routing: .allReady,
        group: .stream,
        since: "5.0.0",
        history: ["8.4.0": "Takes `CLAIM`.", "8.10.0": "Takes `MAXCOUNT` and `MAXSIZE`."],
        complexity:
            "O(M) for M entries of a stream, so O(1) for a fixed COUNT; XADD takes O(N) for N waiting consumers",
        syntax: """
            GROUP group-block{<group> <consumer>} [COUNT <count:integer>]
            [MAXCOUNT <maxcount:integer@8.10.0>] [MAXSIZE <maxsize:integer@8.10.0>] [BLOCK <milliseconds:integer>]
            [CLAIM <min-idle-time:integer@8.4.0>] [NOACK] STREAMS streams{<key:key>... <id>...}
            """
    ) { call throws(CommandError) in
        let request = try ReadRequest(call, groupIsRequired: true)
        for index in request.keys {
            let value = try call.read(call.key(index), as: StreamValue.self)
            guard value?.group(named: call.arguments[request.group]) != nil else {
                throw .noSuchKeyOrGroup(keyAt: index, groupAt: request.group)
            }
            _ = try request.groupStart(of: index, call)
        }
        call.propagateNothingElse()
        if request.isPeek { return try request.peek(call) }
        var output = StreamsReply(call.reply, request.budget, count: request.count)
        for index in request.keys where output.allowsStream {
            if call.isGroupProbe(at: request.idIndex(of: index)) {
                output.openStream(call.arguments[index])
                output.closeStream()
                continue
            }
            let (value, group) = try call.findGroup(index, request.group)
            let reader = GroupReader(call, request, value, group, keyAt: index)
            let start = try request.groupStart(of: index, call)
            if start == .greatest {
                let idle = reader.findIdle(atMost: output.share)
                guard !idle.isEmpty || value.lastValidID > group.lastID else { continue }
                output.openStream(call.arguments[index])
                reader.claim(idle, &output)
                reader.replyNew(&output)
                call.propagatePosition(of: group, under: call.arguments[index])
            } else {
                output.openStream(call.arguments[index])
                reader.replyPending(after: start, &output)
            }
            output.closeStream()
            // The gateway signals only one consumer of a group, so the next one must learn of the rest.
            if call.isObserved, start == .greatest, value.lastValidID > group.lastID {
                call.noteChange(waking: call.key(index))
            } else {
                call.noteChange(ofKeyAt: index)
            }
        }
        if output.close() { return }
        guard try request.waits(call) else { return call.reply.nullArray() }
    }
}

extension KeySpecification {
    /// The keys after the word STREAMS, which is searched from argument `index` on. They are the first half of the
    /// arguments after it.
    fileprivate static func pairedAfterStreams(from index: Int) -> Self {
        Self(
            begin: .keyword("STREAMS", from: index),
            find: .range(last: -1, step: 1, limit: 2),
            access: [.readOnly, .access],
            positions: { arguments in
                // A group or a consumer may also be called STREAMS.
                var word = 1
                while word < arguments.count, !arguments[word].isWord("STREAMS") {
                    word += arguments[word].isWord("GROUP") ? 3 : 1
                }
                let keyCount = max(0, arguments.count - word - 1) / 2
                return (0..<keyCount).map { word + 1 + $0 }
            }
        )
    }
}

/// The arguments of XREAD and XREADGROUP:
/// `[GROUP group consumer] [COUNT count] [MAXCOUNT count] [MAXSIZE bytes] [BLOCK milliseconds] [CLAIM min-idle-time]
/// [NOACK] STREAMS key ... id ...`
private struct ReadRequest {
    /// The position of the group's name. The consumer's name follows it.
    private(set) var group = 0
    /// The maximum number of entries per stream; 0 for all.
    private(set) var count = 0
    private(set) var budget = StreamBudget()
    private(set) var isAcknowledged = false
    /// The option CLAIM: pending entries that have been idle for this many milliseconds are claimed before new entries
    /// are read. Nil without CLAIM.
    private(set) var leastIdle: Int64?
    private(set) var keys = 0..<0
    /// See `StreamPeek`.
    private(set) var isPeek = false
    private let isOfGroup: Bool
    private var mayWait = false
    private var deadline: Int64?

    init(_ call: Call, groupIsRequired: Bool) throws(CommandError) {
        isOfGroup = groupIsRequired
        var index = 1
        while index < call.arguments.count, keys.isEmpty { index = try read(call, at: index) }
        guard !keys.isEmpty else { throw .syntax }
        guard group > 0 || !isOfGroup else { throw .text("ERR Missing GROUP option for XREADGROUP") }
        guard budget.entryLimit >= count else { throw .text("ERR MAXCOUNT must be greater than or equal to COUNT") }
    }

    /// Parses the option at `index`. Returns the position of the next one.
    private mutating func read(_ call: Call, at index: Int) throws(CommandError) -> Int {
        let word = call.arguments[index]
        let wordCount = call.arguments.count - index - 1
        let peeks = word.isWord(StreamPeek.option) && call.host.isRouted
        if word.isWord("BLOCK") || peeks, wordCount > 0 {
            isPeek = peeks
            if call.followsRedis70, call.host.isInScript {
                throw .text(
                    isOfGroup
                        ? "ERR xreadgroup command is not allowed with BLOCK option from scripts"
                        : "ERR xread command is not allowed with BLOCK option from scripts"
                )
            }
            (deadline, mayWait) = (try call.deadline(milliseconds: index + 1), true)
            return index + 2
        }
        if word.isWord("COUNT"), wordCount > 0 {
            count = Int(max(0, try call.integer(index + 1)))
            return index + 2
        }
        if word.isWord("STREAMS"), wordCount > 0 {
            guard wordCount % 2 == 0 else { throw isOfGroup ? Self.unbalancedOfGroup : Self.unbalanced(call) }
            keys = index + 1..<index + 1 + wordCount / 2
            return call.arguments.count
        }
        if word.isWord("GROUP"), wordCount > 1 {
            guard isOfGroup else {
                throw .text("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.")
            }
            group = index + 1
            return index + 3
        }
        if word.isWord("CLAIM"), wordCount > 0 {
            leastIdle = try leastIdle(call, at: index + 1)
            return index + 2
        }
        if wordCount > 0, try budget.read(word, call.arguments[index + 1], isRouted: call.host.isRouted) {
            return index + 2
        }
        guard word.isWord("NOACK") else { throw .syntax }
        guard isOfGroup else {
            throw .text("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.")
        }
        isAcknowledged = true
        return index + 1
    }

    private func leastIdle(_ call: Call, at index: Int) throws(CommandError) -> Int64 {
        guard isOfGroup else {
            throw .text("ERR The CLAIM option is only supported by XREADGROUP. You called XREAD instead.")
        }
        let leastIdle = try call.integer(index, orThrow: .text("ERR min-idle-time is not an integer"))
        guard leastIdle >= 0 else { throw .text("ERR min-idle-time must be a positive integer") }
        return leastIdle
    }

    private static func unbalanced(_ call: Call) -> CommandError {
        call.followsRedis88
            ? .text("ERR Unbalanced 'xread' list of streams: for each stream key an ID, '+', or '$' must be specified.")
            : .text("ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be specified.")
    }

    private static let unbalancedOfGroup = CommandError.text(
        "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must be specified."
    )

    func idIndex(of key: Int) -> Int { key + keys.count }

    /// Returns the id after which XREAD reads the stream of the key at `index`.
    func start(of index: Int, in value: StreamValue?, _ call: Call) throws(CommandError) -> StreamID {
        let text = call.arguments[idIndex(of: index)]
        if text.isOnly("$") { return value?.state.lastID ?? .zero }
        if text.isOnly("+") {
            // `+` reads from the stream's last id on, so the id before it is returned. An empty stream has nothing to
            // read yet.
            guard let value else { return .zero }
            guard value.count > 0 else { return value.state.lastID }
            // If the last entry was deleted, Redis reads the one before it, and Valkey none.
            return (call.followsRedis88 ? value.lastValidID : value.state.lastID).previous ?? .zero
        }
        if text.isOnly(">") {
            throw .text(
                "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."
            )
        }
        return try call.streamID(idIndex(of: index))
    }

    /// Returns the id after which XREADGROUP reads the stream. The greatest id means entries that were not delivered to
    /// the group yet.
    func groupStart(of index: Int, _ call: Call) throws(CommandError) -> StreamID {
        let text = call.arguments[idIndex(of: index)]
        if text.isOnly(">") { return .greatest }
        if text.isOnly("$") {
            throw .text(
                """
                ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
                specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.
                """
            )
        }
        if text.isOnly("+") {
            throw .text(
                """
                ERR The + ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
                specifying a proper ID, or use the > ID to get new messages. The + ID would just return an empty result set.
                """
            )
        }
        return try call.streamID(idIndex(of: index))
    }

    /// Makes the client wait for entries if the options ask for it. Returns false if it does not wait.
    func waits(_ call: Call) throws(CommandError) -> Bool {
        guard mayWait else { return false }
        var replacements: [(index: Int, text: [UInt8])] = []
        for index in keys where call.arguments[idIndex(of: index)].isOnly("$") {
            // `$` is replaced by the current last id. Otherwise a retry would skip the entries that were added
            // meanwhile.
            let value = try call.find(call.key(index), as: StreamValue.self)
            let start = try start(of: index, in: value, call)
            replacements.append((idIndex(of: index), start.withText { $0.array }))
        }
        let waits = call.waits(
            for: keys,
            of: .stream,
            until: deadline,
            alsoOnDeletion: isOfGroup,
            tryingAgainAt: try nextClaim(call),
            replacing: replacements
        )
        guard waits, call.host.isRouted else { return waits }
        let streamWaits = try keys.map { index throws(CommandError) in try streamWait(for: index, call) }
        call.waitRequest?.streamWaits = streamWaits
        return true
    }

    private func streamWait(for index: Int, _ call: Call) throws(CommandError) -> StreamWait {
        if isOfGroup { return leastIdle == nil ? .entriesOfGroup(call.arguments[group].array) : .anyChange }
        return .entries(after: try start(of: index, in: call.find(call.key(index), as: StreamValue.self), call))
    }

    /// Waits as the command would. Otherwise replies with the last id of each stream.
    func peek(_ call: Call) throws(CommandError) {
        var isAnyReady = false
        for index in keys where try isReady(index, call) { isAnyReady = true }
        if !isAnyReady, try nextClaim(call) ?? .max > call.now, try waits(call) {
            for index in keys where isOfGroup {
                let (value, found) = try call.findGroup(index, group)
                _ = call.consumer(group + 1, of: found, in: value, under: index)
            }
            return
        }
        let opening = call.reply.openArray()
        for index in keys {
            let lastID: StreamID = try call.find(call.key(index), as: StreamValue.self)?.state.lastID ?? .zero
            call.reply.openStream(call.arguments[index])
            call.reply.bulk(lastID)
        }
        call.reply.closeStreams(opening, count: keys.count)
    }

    /// Whether the command would answer for a stream, even without CLAIM.
    private func isReady(_ index: Int, _ call: Call) throws(CommandError) -> Bool {
        guard let value = try call.find(call.key(index), as: StreamValue.self) else { return false }
        guard isOfGroup else { return try value.lastValidID > start(of: index, in: value, call) }
        guard try groupStart(of: index, call) == .greatest else { return true }
        return try value.lastValidID > call.findGroup(index, group).1.lastID
    }

    /// Returns the earliest time at which a currently pending entry can be claimed, in Unix milliseconds.
    private func nextClaim(_ call: Call) throws(CommandError) -> Int64? {
        guard let leastIdle else { return nil }
        var next: Int64?
        for index in keys where call.arguments[idIndex(of: index)].isOnly(">") {
            let (value, group) = try call.findGroup(index, self.group)
            value.forEachPending(of: group, deliveredBy: .max) { pending in
                let (time, isNever) = pending.deliveryTime.addingReportingOverflow(leastIdle)
                if !isNever { next = min(next ?? .max, time) }
                return false
            }
        }
        return next
    }
}

/// A consumer of a group that reads a stream.
private struct GroupReader {
    private let call: Call
    private let value: StreamValue
    private let group: StreamGroup
    private let consumer: StreamConsumer
    private let keyIndex: Int
    private let isAcknowledged: Bool
    private let leastIdle: Int64?

    init(_ call: Call, _ request: ReadRequest, _ value: StreamValue, _ group: StreamGroup, keyAt index: Int) {
        (self.call, self.value, self.group) = (call, value, group)
        (isAcknowledged, leastIdle) = (request.isAcknowledged, request.leastIdle)
        keyIndex = index
        consumer = call.consumer(request.group + 1, of: group, in: value, under: index)
    }

    /// Replies with the entries that were not delivered to the group yet. They become pending, unless NOACK is given.
    func replyNew(_ output: inout StreamsReply) {
        let now = call.now
        guard output.allowsEntry, let first = group.lastID.next else { return }
        if !isAcknowledged, leastIdle == nil || value.lastValidID >= first { consumer.activeTime = now }
        value.forEach(from: first) { entry in
            guard output.admitEntry() else { return false }
            call.reply.entry(entry, more: leastIdle == nil ? 0 : 2)
            if leastIdle != nil {
                call.reply.integer(0)
                call.reply.integer(0)
            }
            noteRead(entry.id, now: now)
            return output.allowsEntry
        }
    }

    private func noteRead(_ id: StreamID, now: Int64) {
        value.noteRead(id, by: group)
        guard !isAcknowledged else { return }
        value.put(PendingEntry(id: id, deliveryTime: now, deliveryCount: 1, consumer: consumer), in: group)
        call.propagateDelivery(of: id, in: group, under: call.arguments[keyIndex])
    }

    /// Returns the entries that XNACK has released or that have been idle for `leastIdle`.
    ///
    /// A deleted entry is acknowledged, since it cannot be delivered any more.
    func findIdle(atMost count: Int) -> [PendingEntry] {
        guard let leastIdle else { return [] }
        let now = call.now
        var (idle, deleted) = ([PendingEntry](), [StreamID]())
        value.forEachPending(of: group, deliveredBy: now &- leastIdle) { pending in
            if value.contains(pending.id) { idle.append(pending) } else { deleted.append(pending.id) }
            return idle.count < count
        }
        for id in deleted {
            value.acknowledge(id, in: group)
            call.noteChange(ofKeyAt: keyIndex)
            call.propagate("XACK", call.arguments[keyIndex], group.name, id)
        }
        return idle
    }

    /// Claims as many entries as the reply takes. Each comes with its idle time and the number of earlier deliveries.
    func claim(_ idle: [PendingEntry], _ output: inout StreamsReply) {
        guard let leastIdle else { return }
        let (now, terms) = (call.now, ClaimTerms(leastIdle: leastIdle))
        for pending in idle {
            guard output.admitEntry() else { return }
            value.assign(pending.id, pending, to: consumer, of: group, terms, now: now)
            call.propagateDelivery(of: pending.id, in: group, under: call.arguments[keyIndex])
            call.reply.entry(pending.id, of: value, more: 2)
            call.reply.integer(pending.idleTime(at: now))
            call.reply.integer(pending.deliveryCount)
        }
    }

    /// Replies with the consumer's pending entries after `start`. A deleted entry has null instead of its fields.
    func replyPending(after start: StreamID, _ output: inout StreamsReply) {
        let now = call.now
        group.forEachPending(from: start.next ?? .greatest, of: consumer) { pending in
            guard output.admitEntry() else { return false }
            if call.reply.entry(pending.id, of: value) {
                var pending = pending
                pending.deliveryTime = now
                pending.countDelivery()
                value.update(pending, in: group)
                call.propagateDelivery(of: pending.id, in: group, under: call.arguments[keyIndex])
            } else {
                call.reply.array(2)
                call.reply.bulk(pending.id)
                call.reply.nullArray()
            }
            return true
        }
        // The commit of drafts applies the claims above, which would make the consumer active.
        if call.drafts != nil, output.entryCount > 0 {
            call.propagateTimes(of: consumer, in: group, under: call.arguments[keyIndex])
        }
    }
}
