// Idempotent XADD: the options IDMP and IDMPAUTO, XCFGSET and XIDMPRECORD. A stream remembers the ids of each
// producer's latest messages for a limited time, so that a message that is sent again meanwhile is stored only once.
//
// - Source: the documentation of Redis 8.6 and 8.8, which introduced this.

internal import ApusKeyspace
internal import ApusProtocol

extension StreamCommands {
    static let xcfgset = Command(
        "xcfgset",
        "Sets how long a stream remembers messages, and how many of each producer.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .fast],
        group: .stream,
        since: "8.6.0",
        complexity: "O(1), and O(N) for N deleted messages",
        syntax: "<key:key> [IDMP-DURATION <idmp-duration:integer>] [IDMP-MAXSIZE <idmp-maxsize:integer>]"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let value = try call.find(key, as: StreamValue.self) else { throw .noSuchKey }
        var (seconds, count) = (Int?.none, Int?.none)
        for index in stride(from: 2, to: call.arguments.count, by: 2) {
            guard index + 1 < call.arguments.count else { throw .syntax }
            if call.arguments[index].isWord("IDMP-DURATION") {
                let invalid = CommandError.text("ERR IDMP-DURATION must be between 1 and 86400 seconds")
                seconds = try call.integer(index + 1, in: MessageLimits.allowedSeconds, orThrow: invalid)
            } else if call.arguments[index].isWord("IDMP-MAXSIZE") {
                let invalid = CommandError.text("ERR IDMP-MAXSIZE must be between 1 and 10000 entries")
                count = try call.integer(index + 1, in: MessageLimits.allowedCounts, orThrow: invalid)
            } else {
                throw .syntax
            }
        }
        guard seconds != nil || count != nil else { throw .text("ERR At least one parameter must be specified") }

        value.setMessageLimits(seconds: seconds, count: count)
        call.noteChange(ofKeyAt: 1)
        call.reply.ok()
    }

    static let xidmprecord = Command(
        "xidmprecord",
        "Records which message of a producer an entry contains.",
        arity: .exactly(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .stream,
        since: "8.6.2",
        complexity: "O(1)",
        syntax: "<key:key> <pid> <iid> <stream-id>"
    ) { call throws(CommandError) in
        let (producer, name, now) = (call.arguments[2], call.arguments[3], call.now)
        let id = try call.streamID(4)
        guard !producer.isEmpty else { throw .text("ERR producer ID must be non-empty") }
        guard !name.isEmpty else { throw .text("ERR idempotent ID must be non-empty") }
        guard let value = try call.find(call.key(1), as: StreamValue.self) else { throw .noSuchKey }
        // A rewritten append-only file also has the messages whose entries were deleted.
        guard value.contains(id) || call.host.isReplaying else { throw .text("ERR No such message in stream") }

        let message = StreamMessage(name, from: producer)
        if let known = value.entryID(of: message, now: now) {
            // The primary may have forgotten a message that is still known here.
            guard known == id || call.host.isReplaying else {
                throw .text("ERR IID already exists for this producer with a different stream ID")
            }
        } else {
            value.note(message, as: id, now: now)
            call.noteChange(ofKeyAt: 1)
        }
        call.reply.ok()
    }
}

/// The options of XADD about the producer: `IDMP producer message | IDMPAUTO producer`
struct ProducerOptions {
    /// The position of the producer's name.
    private var producer: Int?
    private var namesMessages = false

    var isGiven: Bool { producer != nil }

    /// Parses the option at `index`. Returns the position of the next one; nil if this is not a complete option about
    /// producers.
    mutating func read(_ call: Call, at index: Int) throws(CommandError) -> Int? {
        let namesMessage = call.arguments[index].isWord("IDMP")
        let wordCount = namesMessage ? 3 : 2
        guard namesMessage || call.arguments[index].isWord("IDMPAUTO"), index + wordCount <= call.arguments.count else {
            return nil
        }
        guard producer == nil else { throw .text("ERR IDMP/IDMPAUTO specified multiple times") }
        guard !call.arguments[index + 1].isEmpty else {
            throw namesMessage
                ? .text("ERR IDMP requires a non-empty producer ID")
                : .text("ERR IDMPAUTO requires a non-empty producer ID")
        }
        if namesMessage, call.arguments[index + 2].isEmpty {
            throw .text("ERR IDMP requires a non-empty idempotent ID")
        }
        (producer, namesMessages) = (index + 1, namesMessage)
        return index + wordCount
    }

    /// Returns the identity by which duplicates are detected: the producer with the id after IDMP, or with `fields` for
    /// IDMPAUTO. Nil if neither option was given.
    func message(_ call: Call, of fields: Arguments) -> StreamMessage? {
        guard let producer else { return nil }
        let name = call.arguments[producer]
        return namesMessages
            ? StreamMessage(call.arguments[producer + 1], from: name)
            : StreamMessage(fields: fields, from: name)
    }
}
