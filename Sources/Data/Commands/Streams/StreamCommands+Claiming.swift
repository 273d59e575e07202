// XCLAIM and XAUTOCLAIM, which give pending entries to a consumer if they have been idle for long enough.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xclaim = Command(
        "xclaim",
        "Makes a consumer the owner of pending entries.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .stream,
        since: "5.0.0",
        complexity: "O(log N) for N pending entries",
        tips: ["nondeterministic_output"],
        syntax: """
            <key:key> <group> <consumer> <min-idle-time> <id>... [IDLE <ms:integer>]
            [TIME <unix-time-milliseconds:unix-time>] [RETRYCOUNT <count:integer>] [FORCE] [JUSTID] [LASTID <lastid>]
            """
    ) { call throws(CommandError) in
        let key = call.key(1)
        let (value, group) = try call.findGroup(1, 2)
        let request = try ClaimRequest(call)
        call.propagateNothingElse()
        if call.restoresClaim { return try call.restoreClaim(in: group, of: value) }
        if request.lastID > group.lastID {
            group.lastID = request.lastID
            call.noteChange(ofKeyAt: 1)
            call.propagatePosition(of: group, under: key.bytes)
        }
        let consumer = call.consumer(3, of: group, in: value, under: 1)
        let opening = call.reply.openArray()
        var claimed = 0
        for index in request.ids {
            let id = try call.streamID(index)
            let pending = group.pendingEntry(id)
            guard value.contains(id) else {
                // The entry was deleted, so it cannot be delivered any more.
                if value.acknowledge(id, in: group) {
                    call.noteChange(ofKeyAt: 1)
                    call.propagate("XACK", key, group.name, id)
                }
                continue
            }
            if let pending, request.terms.wasDeliveredTooRecently(pending, now: call.now) { continue }
            guard pending != nil || request.isForced else { continue }
            value.assign(id, pending, to: consumer, of: group, request.terms, now: call.now)
            call.propagateDelivery(of: id, in: group, under: key.bytes)
            if request.terms.repliesOnlyIDs { call.reply.bulk(id) } else { call.reply.entry(id, of: value) }
            // IDLE or TIME may have made the entry claimable for a client that waits in XREADGROUP.
            call.noteChange(waking: key)
            claimed += 1
        }
        call.reply.closeArray(opening, count: claimed)
    }

    static let xautoclaim = Command(
        "xautoclaim",
        "Makes a consumer the owner of entries that have been pending for a minimum time.",
        arity: .atLeast(6),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: [.write, .fast],
        group: .stream,
        since: "6.2.0",
        history: ["7.0.0": "Returns the IDs of entries that no longer exist."],
        complexity: "O(1) for a small COUNT",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> <group> <consumer> <min-idle-time> <start> [COUNT <count:integer>] [JUSTID]"
    ) { call throws(CommandError) in
        let request = try AutomaticClaim(call)
        let (value, group) = try call.findGroup(1, 2)
        let key = call.arguments[1]
        call.propagateNothingElse()
        let consumer = call.consumer(3, of: group, in: value, under: 1)
        let now = call.now
        var next = Optional(request.start)
        var (claimed, deleted) = (0, [StreamID]())
        var attempts = request.count * 10

        let opening = call.reply.openArray()
        while attempts > 0, claimed + deleted.count < request.count, let from = next,
            let pending = group.pendingEntry(from: from)
        {
            attempts -= 1
            next = pending.id.next
            guard value.contains(pending.id) else {
                value.acknowledge(pending.id, in: group)
                call.propagate("XACK", key, group.name, pending.id)
                deleted.append(pending.id)
                continue
            }
            if request.terms.wasDeliveredTooRecently(pending, now: now) { continue }
            value.assign(pending.id, pending, to: consumer, of: group, request.terms, now: now)
            call.propagateDelivery(of: pending.id, in: group, under: key)
            if request.terms.repliesOnlyIDs {
                call.reply.bulk(pending.id)
            } else {
                call.reply.entry(pending.id, of: value)
            }
            claimed += 1
        }
        call.reply.closeArray(opening, count: claimed)
        if claimed + deleted.count > 0 { call.noteChange(ofKeyAt: 1) }

        // The cursor for the next XAUTOCLAIM comes first in the reply, but is known only now.
        let mark = call.reply.mark
        call.reply.array(3)
        call.reply.bulk(next.flatMap { group.pendingEntry(from: $0)?.id } ?? .zero)
        call.reply.moveForward(since: mark, to: opening)
        call.reply.array(deleted.count)
        for id in deleted { call.reply.bulk(id) }
    }
}

extension Call {
    /// Propagates the owner, delivery time and delivery count of the pending entry with `id`, as an XCLAIM.
    func propagateDelivery(of id: StreamID, in group: StreamGroup, under key: Bytes) {
        guard isRecorded, let pending = group.pendingEntry(id), let consumer = pending.consumer else { return }
        propagate(
            "XCLAIM",
            key,
            group.name,
            consumer.name,
            0,
            id,
            "TIME",
            pending.deliveryTime,
            "RETRYCOUNT",
            pending.deliveryCount,
            "FORCE",
            "JUSTID",
            "LASTID",
            group.lastID
        )
    }

    /// Records the last id that was delivered to `group`, and the number of entries read.
    func propagatePosition(of group: StreamGroup, under key: Bytes) {
        propagate("XGROUP", "SETID", key, group.name, group.lastID, "ENTRIESREAD", group.entriesRead ?? -1)
    }
}

/// The conditions of a claim, and the values that it sets.
struct ClaimTerms {
    /// The minimum time since the last delivery in milliseconds. 0 or less allows any time.
    let leastIdle: Int64
    /// The new delivery time in Unix milliseconds; nil for now.
    var deliveryTime: Int64?
    var deliveryCount: Int64?
    /// Whether only ids are replied. The claim then does not count as a delivery.
    var repliesOnlyIDs = false

    /// Whether the last delivery was too recent for a claim. Entries that XNACK has released can always be claimed.
    func wasDeliveredTooRecently(_ pending: PendingEntry, now: Int64) -> Bool {
        leastIdle > 0 && pending.consumer != nil && now &- pending.deliveryTime < leastIdle
    }
}

extension StreamValue {
    /// Makes `consumer` the owner of a pending entry. Creates the pending entry if `pending` is nil.
    func assign(
        _ id: StreamID,
        _ pending: PendingEntry?,
        to consumer: StreamConsumer,
        of group: StreamGroup,
        _ terms: ClaimTerms,
        now: Int64
    ) {
        var entry = pending ?? PendingEntry(id: id, deliveryTime: now, deliveryCount: 1, consumer: consumer)
        entry.consumer = consumer
        entry.deliveryTime = terms.deliveryTime ?? now
        if let count = terms.deliveryCount {
            entry.deliveryCount = count
        } else if !terms.repliesOnlyIDs {
            entry.countDelivery()
        }
        put(entry, in: group)
        consumer.activeTime = now
    }
}

/// The arguments of XCLAIM after the consumer: `min-idle-time id ... [options]`
private struct ClaimRequest {
    private(set) var terms: ClaimTerms
    /// The positions of the ids.
    let ids: Range<Int>
    private(set) var isForced = false
    private(set) var lastID = StreamID.zero

    init(_ call: Call) throws(CommandError) {
        let leastIdle = try call.integer(4, orThrow: .text("ERR Invalid min-idle-time argument for XCLAIM"))
        terms = ClaimTerms(leastIdle: leastIdle)
        // The options begin at the first argument that is not an id.
        var index = 5
        while index < call.arguments.count, StreamID(call.arguments[index]) != nil { index += 1 }
        ids = 5..<index
        while index < call.arguments.count { index = try read(call, at: index) }
    }

    private mutating func read(_ call: Call, at index: Int) throws(CommandError) -> Int {
        let word = call.arguments[index]
        if word.isWord("FORCE") {
            isForced = true
            return index + 1
        }
        if word.isWord("JUSTID") {
            terms.repliesOnlyIDs = true
            return index + 1
        }
        guard index + 1 < call.arguments.count else { throw .unrecognizedOption(at: index) }
        let now = call.now
        if word.isWord("IDLE") {
            let idle = try call.integer(index + 1, orThrow: .text("ERR Invalid IDLE option argument for XCLAIM"))
            setDeliveryTime(now &- idle, now: now)
        } else if word.isWord("TIME") {
            let time = try call.integer(index + 1, orThrow: .text("ERR Invalid TIME option argument for XCLAIM"))
            setDeliveryTime(time, now: now)
        } else if word.isWord("RETRYCOUNT") {
            let invalid = CommandError.text("ERR Invalid RETRYCOUNT option argument for XCLAIM")
            let count = try call.integer(index + 1, orThrow: invalid)
            terms.deliveryCount = count < 0 ? nil : count
        } else if word.isWord("LASTID") {
            lastID = try call.streamID(index + 1)
        } else {
            throw .unrecognizedOption(at: index)
        }
        return index + 2
    }

    /// Sets the new delivery time. A negative or future time means now. It is not an error, because the client's clock
    /// may differ from the server's.
    private mutating func setDeliveryTime(_ time: Int64, now: Int64) {
        terms.deliveryTime = time < 0 || time > now ? nil : time
    }
}

/// The arguments of XAUTOCLAIM after the consumer: `min-idle-time start [COUNT count] [JUSTID]`
private struct AutomaticClaim {
    private(set) var terms: ClaimTerms
    let start: StreamID
    private(set) var count = 100

    /// The maximum COUNT, as in Redis. It keeps `count * 10`, the number of entries to examine, from overflowing.
    private static let greatestCount = Int64.max / 16

    init(_ call: Call) throws(CommandError) {
        let leastIdle = try call.integer(4, orThrow: .text("ERR Invalid min-idle-time argument for XAUTOCLAIM"))
        terms = ClaimTerms(leastIdle: leastIdle)
        start = try call.rangeStart(5)
        var index = 6
        while index < call.arguments.count {
            if call.arguments[index].isWord("COUNT"), index + 1 < call.arguments.count {
                let notPositive = CommandError.text("ERR COUNT must be > 0")
                count = try call.integer(
                    index + 1,
                    in: 1...AutomaticClaim.greatestCount,
                    orThrow: notPositive,
                    otherwise: notPositive
                )
                index += 2
            } else if call.arguments[index].isWord("JUSTID") {
                terms.repliesOnlyIDs = true
                index += 1
            } else {
                throw .syntax
            }
        }
    }
}
