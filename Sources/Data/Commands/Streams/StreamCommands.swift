// Stream commands that append, count, read, delete and trim entries, and XSETID.

internal import ApusKeyspace
internal import ApusProtocol

public enum StreamCommands {
    public static let all = [
        xadd, xlen, xrange, xrevrange, xdel, xtrim, xsetid, xread, xreadgroup, xack, xpending, xclaim, xautoclaim,
        xgroup, xinfo, xdelex, xackdel, xnack, xcfgset, xidmprecord,
    ]

    // MARK: Appending

    static let xadd = Command(
        "xadd",
        "Appends an entry to a stream.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .stream,
        since: "5.0.0",
        history: [
            "6.2.0": "Takes `NOMKSTREAM`, `MINID` and `LIMIT`.",
            "7.0.0": "`<ms>-*` lets the server choose the rest of the identifier.",
            "8.2.0": "Takes `KEEPREF`, `DELREF` and `ACKED`.",
            "8.6.0": "Takes `IDMP` and `IDMPAUTO`.",
        ],
        complexity: "O(1), and O(N) for N trimmed entries",
        tips: ["nondeterministic_output"],
        syntax: """
            <key:key> [NOMKSTREAM@6.2.0] [references@8.2.0(KEEPREF | DELREF | ACKED)]
            [idempotency@8.6.0(IDMPAUTO idmpauto{<producer-id>} | IDMP idmp{<producer-id> <idempotent-id>})]
            [trim{strategy(MAXLEN | MINID@6.2.0) [operator(equal="=" | approximately="~")] <threshold>
            [LIMIT <count:integer@6.2.0>]}] id-selector(auto-id="*" | <id>) data{<field> <value>}...
            """
    ) { call throws(CommandError) in
        let request = try AppendRequest(call)
        let key = call.key(1)
        let present = try call.find(key, as: StreamValue.self)
        guard present != nil || request.makesStream else { return call.storeNothing(nil) }
        let (fields, now) = (call.arguments.from(request.firstField), call.now)
        let message = request.producer.message(call, of: fields)
        let knownID = message.flatMap { present?.entryID(of: $0, now: now) }
        // Redis replicates a new message with its id, and a repeated one with `*`. Its decision counts, because the
        // two servers may have forgotten different messages.
        if message != nil, call.host.isReplaying ? !request.hasID : knownID != nil {
            present?.noteRepetition()
            call.noteChange(ofKeyAt: 1)
            // Only its effects remain of a call on drafts. The commit replays this call, and so counts the repetition.
            if call.drafts == nil { call.propagateNothingElse() }
            return knownID.map { call.reply.bulk($0) } ?? call.reply.null()
        }
        let id = try request.id(after: present?.state.lastID ?? .zero, now: now)
        guard !StreamValue.isTooLarge(fields) else { throw .text("ERR Elements are too large to be stored") }

        let value = present ?? call.make(key, as: StreamValue.self)
        value.append(id, fields: fields)
        if let message, knownID == nil { value.note(message, as: id, now: now) }
        let trimmed = request.trimming.trim(value, call.keyspace.limits)
        call.didChange(key, .stream("xadd"))
        if trimmed > 0 { call.notify(.stream("xtrim"), key) }
        if call.isRecorded {
            propagate(id, trimmed > 0 ? request.trimming : nil, fields, message, in: value, key, call)
        }
        call.reply.bulk(id)
    }

    /// Propagates XADD with the id that the entry got, the trimming, and the idempotent id (`message`) if there is one.
    private static func propagate(
        _ id: StreamID,
        _ trimming: TrimOptions?,
        _ fields: Arguments,
        _ message: StreamMessage?,
        in value: StreamValue,
        _ key: Key,
        _ call: Call
    ) {
        // With an idempotent id, the trimming is propagated last, as XTRIM: XIDMPRECORD needs the new entry, which the
        // trimming may remove.
        call.propagating("XADD", key) { effect in
            if message == nil { trimming?.add(to: effect, leaving: value.count) }
            effect.add(id)
            for index in 0..<fields.count { effect.add(fields[index]) }
        }
        guard let message else { return }
        message.withName { call.propagate("XIDMPRECORD", key, message.producer, $0, id) }
        if let trimming { call.propagating("XTRIM", key) { trimming.add(to: $0, leaving: value.count) } }
    }

    // MARK: Reading

    static let xlen = Command(
        "xlen",
        "Returns how many entries a stream has.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        group: .stream,
        since: "5.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.read(call.key(1), as: StreamValue.self)?.count ?? 0)
    }

    static let xrange = Command(
        "xrange",
        "Returns the entries in a range of ids.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly],
        group: .stream,
        since: "5.0.0",
        history: ["6.2.0": "Takes exclusive ranges."],
        complexity: "O(N) where N is the number of returned entries, so O(1) for a fixed COUNT",
        syntax: "<key:key> <start> <end> [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        try range(call, startAt: 2, endAt: 3)
    }

    static let xrevrange = Command(
        "xrevrange",
        "Returns the entries in a range of ids, in reverse order.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly],
        group: .stream,
        since: "5.0.0",
        history: ["6.2.0": "Takes exclusive ranges."],
        complexity: "O(N) where N is the number of returned entries, so O(1) for a fixed COUNT",
        syntax: "<key:key> <end> <start> [COUNT <count:integer>]"
    ) { call throws(CommandError) in
        try range(call, startAt: 3, endAt: 2)
    }

    private static func range(_ call: Call, startAt start: Int, endAt end: Int) throws(CommandError) {
        let (first, last) = (try call.rangeStart(start), try call.rangeEnd(end))
        var count: Int64?
        for index in stride(from: 4, to: call.arguments.count, by: 2) {
            guard call.arguments[index].isWord("COUNT"), index + 1 < call.arguments.count else { throw .syntax }
            count = try call.integer(index + 1)
        }
        guard let value = try call.read(call.key(1), as: StreamValue.self) else { return call.reply.array(0) }
        guard count ?? 1 > 0 else { return call.reply.nullArray() }
        // An entry costs as much as about four elements of a list.
        let most = min(Int(count ?? .max), value.count)
        if 4 * most > Call.longVisit {
            try call.prepareToVisit(4 * min(most, value.estimatedCount(from: first, through: last)))
        }
        call.reply.entries(of: value, from: first, through: last, backwards: start > end, atMost: Int(count ?? 0))
    }

    // MARK: Removing

    static let xdel = Command(
        "xdel",
        "Deletes entries of a stream.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: [.write, .fast],
        group: .stream,
        since: "5.0.0",
        complexity: "O(1) for each entry",
        syntax: "<key:key> <id>..."
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let value = try call.find(key, as: StreamValue.self) else { return call.reply.integer(0) }
        let ids = 2..<call.arguments.count
        try call.checkStreamIDs(ids)
        var deleted = 0
        for index in ids where value.delete(try call.streamID(index)) { deleted += 1 }
        if deleted > 0 { call.didChange(key, .stream("xdel")) }
        call.reply.integer(deleted)
    }

    static let xtrim = Command(
        "xtrim",
        "Removes the oldest entries of a stream.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: [.write],
        group: .stream,
        since: "5.0.0",
        history: ["6.2.0": "Takes `MINID` and `LIMIT`.", "8.2.0": "Takes `KEEPREF`, `DELREF` and `ACKED`."],
        complexity: "O(N) where N is the number of deleted entries",
        tips: ["nondeterministic_output"],
        syntax: """
            <key:key> trim{strategy(MAXLEN | MINID@6.2.0) [operator(equal="=" | approximately="~")] <threshold>
            [LIMIT <count:integer@6.2.0>] [references@8.2.0(KEEPREF | DELREF | ACKED)]}
            """
    ) { call throws(CommandError) in
        var options = TrimOptions()
        var index = 2
        while index < call.arguments.count {
            guard let next = try options.read(call, at: index) else { throw .syntax }
            index = next
        }
        try options.check(isRequired: true)

        let key = call.key(1)
        guard let value = try call.find(key, as: StreamValue.self) else { return call.reply.integer(0) }
        let removed = options.trim(value, call.keyspace.limits)
        if removed > 0 {
            call.didChange(key, .stream("xtrim"))
            if call.isRecorded { call.propagating("XTRIM", key) { options.add(to: $0, leaving: value.count) } }
        }
        call.reply.integer(removed)
    }

    // MARK: Metadata

    static let xsetid = Command(
        "xsetid",
        "Sets the last id of a stream, and optionally its count of added entries and its greatest deleted id.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .stream,
        since: "5.0.0",
        history: ["7.0.0": "Takes `ENTRIESADDED` and `MAXDELETEDID`."],
        syntax: """
            <key:key> <last-id> [ENTRIESADDED <entries-added:integer@7.0.0>]
            [MAXDELETEDID <max-deleted-id@7.0.0>]
            """
    ) { call throws(CommandError) in
        let lastID = try call.streamID(2)
        var (added, maxDeletedID) = (Int64?.none, StreamID.zero)
        for index in stride(from: 3, to: call.arguments.count, by: 2) {
            guard index + 1 < call.arguments.count else { throw .syntax }
            if call.arguments[index].isWord("ENTRIESADDED") {
                let number = try call.integer(index + 1)
                guard number >= 0 else { throw .text("ERR entries_added must be positive") }
                added = number
            } else if call.arguments[index].isWord("MAXDELETEDID") {
                maxDeletedID = try call.streamID(index + 1)
                guard lastID >= maxDeletedID else {
                    throw .text("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
                }
            } else {
                throw .syntax
            }
        }

        guard let value = try call.find(call.key(1), as: StreamValue.self) else { throw .noSuchKey }
        let state = value.state
        guard lastID >= state.maxDeletedID else {
            throw .text("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
        }
        guard lastID >= value.lastValidID else {
            throw .text("ERR The ID specified in XSETID is smaller than the target stream top item")
        }
        if let added, added < Int64(state.count) {
            throw .text("ERR The entries_added specified in XSETID is smaller than the target stream length")
        }
        _ = value.setState(
            lastID: lastID,
            maxDeletedID: maxDeletedID == .zero ? state.maxDeletedID : maxDeletedID,
            entriesAdded: added ?? state.entriesAdded
        )
        if let added {
            // A group that has read more entries than were added would have a negative lag.
            value.forEachGroup { group in
                guard let read = group.entriesRead, read > added else { return }
                if let changeable = value.group(named: group.name) { changeable.entriesRead = added }
            }
        }
        call.noteChange(ofKeyAt: 1)
        call.notify(.stream("xsetid"), call.key(1))
        call.reply.ok()
    }
}

/// The arguments of XADD after the key: `[NOMKSTREAM] [producer] [trimming] id field value ...`
private struct AppendRequest {
    private enum IDForm {
        /// The id `*`.
        case automatic
        /// An id such as `1234-*`.
        case numbered(milliseconds: UInt64)
        case given(StreamID)
    }

    private(set) var trimming = TrimOptions()
    private(set) var producer = ProducerOptions()
    private(set) var makesStream = true
    private var idForm = IDForm.automatic
    let firstField: Int

    var hasID: Bool { if case .automatic = idForm { false } else { true } }

    init(_ call: Call) throws(CommandError) {
        var index = 2
        while index < call.arguments.count {
            if let next = try trimming.read(call, at: index) {
                index = next
            } else if let next = try producer.read(call, at: index) {
                index = next
            } else if call.arguments[index].isWord("NOMKSTREAM") {
                makesStream = false
                index += 1
            } else {
                break
            }
        }
        firstField = index + 1
        if index < call.arguments.count { idForm = try AppendRequest.idForm(call, at: index) }
        if producer.isGiven, index < call.arguments.count, !call.arguments[index].isOnly("*"), !call.host.isReplaying {
            throw .text("ERR IDMP/IDMPAUTO can be used only with auto-generated IDs")
        }
        try trimming.check(isRequired: false)

        let wordCount = call.arguments.count - firstField
        guard wordCount >= 2, wordCount % 2 == 0 else { throw .wrongArity }
        if case .given(.zero) = idForm { throw .text("ERR The ID specified in XADD must be greater than 0-0") }
    }

    private static func idForm(_ call: Call, at index: Int) throws(CommandError) -> IDForm {
        let text = call.arguments[index]
        if text.isOnly("*") { return .automatic }
        if let milliseconds = StreamID.milliseconds(withoutSequence: text) {
            return .numbered(milliseconds: milliseconds)
        }
        return .given(try call.streamID(index))
    }

    /// Returns the id of the new entry. It must be greater than `last`.
    func id(after last: StreamID, now: Int64) throws(CommandError) -> StreamID {
        guard let next = last.next else {
            throw .text("ERR The stream has exhausted the last possible ID, unable to add more items")
        }
        let id =
            switch idForm {
            case .automatic: UInt64(now) > last.milliseconds ? StreamID(UInt64(now), 0) : next
            case .numbered(last.milliseconds): next
            case .numbered(let milliseconds): StreamID(milliseconds, 0)
            case .given(let id): id
            }
        let isRight = if case .numbered(let milliseconds) = idForm { id.milliseconds == milliseconds } else { true }
        guard id > last, isRight else {
            throw .text("ERR The ID specified in XADD is equal or smaller than the target stream top item")
        }
        return id
    }
}
