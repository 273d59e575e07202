// XNACK, with which consumers release pending entries that they have not processed. Such entries belong to no consumer
// and can be claimed at once.
//
// - Source: the documentation of Redis 8.8, which introduced this command.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xnack = Command(
        "xnack",
        "Gives pending entries back to the group, so that any consumer can claim them.",
        arity: .atLeast(7),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .stream,
        since: "8.8.0",
        complexity: "O(1) for each entry",
        syntax: """
            <key:key> <group> mode(SILENT | FAIL | FATAL) IDS ids{<numids:integer> <id>...}
            [RETRYCOUNT <count:integer>] [FORCE]
            """
    ) { call throws(CommandError) in
        let key = call.key(1)
        let (value, group) = try call.findGroup(1, 2)
        let request = try ReleaseRequest(call)
        var released = 0
        for index in request.ids {
            let id = try call.streamID(index)
            guard let pending = group.pendingEntry(id) ?? request.made(id, of: value) else { continue }
            value.release(request.counted(pending), in: group)
            released += 1
        }
        if released > 0 { call.noteChange(waking: key) }
        call.reply.integer(released)
    }
}

/// The arguments of XNACK after the group: `SILENT | FAIL | FATAL IDS count id ... [RETRYCOUNT count] [FORCE]`
private struct ReleaseRequest {
    private let mode: ReleaseMode
    private let deliveryCount: Int64?
    private let isForced: Bool
    /// The positions of the ids.
    let ids: Range<Int>

    private static let errors = IDListErrors(
        missing: .text("ERR syntax error, expected IDS keyword"),
        invalidCount: .text("ERR numids must be a positive integer"),
        tooFewIDs: .text("ERR number of IDs doesn't match numids")
    )

    init(_ call: Call) throws(CommandError) {
        guard let mode = ReleaseMode(call.arguments[3]) else { throw .text("ERR mode must be SILENT, FAIL, or FATAL") }
        var (deliveryCount, isForced) = (Int64?.none, false)
        ids = try call.streamIDs(amongWordsFrom: 4, orThrow: Self.errors) { index throws(CommandError) in
            if call.arguments[index].isWord("FORCE") {
                isForced = true
                return index + 1
            }
            guard call.arguments[index].isWord("RETRYCOUNT"), index + 1 < call.arguments.count else {
                throw .unrecognizedOption(at: index)
            }
            let count = try call.integer(index + 1)
            guard count >= 0 else { throw .text("ERR Invalid RETRYCOUNT value, must be >= 0") }
            deliveryCount = count
            return index + 2
        }
        (self.mode, self.deliveryCount, self.isForced) = (mode, deliveryCount, isForced)
    }

    /// Returns a new pending entry for an entry that is not pending; nil unless FORCE allows it and the entry exists.
    func made(_ id: StreamID, of value: StreamValue) -> PendingEntry? {
        guard isForced, value.contains(id) else { return nil }
        return PendingEntry(id: id, deliveryTime: 0, deliveryCount: 0, consumer: nil)
    }

    /// Returns the entry with the delivery count that it has after its release.
    func counted(_ pending: PendingEntry) -> PendingEntry {
        var released = pending
        released.deliveryCount =
            switch mode {
            case _ where deliveryCount != nil: deliveryCount ?? 0
            case .silent: max(pending.deliveryCount, 1) - 1
            case .fail: pending.deliveryCount
            case .fatal: .max
            }
        return released
    }
}

/// The reason for the release, which determines the delivery count unless RETRYCOUNT is given.
private enum ReleaseMode {
    /// The failure has nothing to do with the entry. The delivery count is decremented.
    case silent
    case fail
    /// The entry cannot be processed. Its delivery count becomes `Int64.max`.
    case fatal

    init?(_ word: Bytes) {
        if word.isWord("SILENT") {
            self = .silent
        } else if word.isWord("FAIL") {
            self = .fail
        } else if word.isWord("FATAL") {
            self = .fatal
        } else {
            return nil
        }
    }
}
