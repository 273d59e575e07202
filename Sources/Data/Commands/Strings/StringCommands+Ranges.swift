// Commands about parts and lengths of strings: APPEND, STRLEN, SETRANGE, GETRANGE and SUBSTR.

internal import ApusKeyspace
internal import ApusProtocol

extension StringCommands {
    static let append = Command(
        "append",
        "Appends text to the string at a key.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .insert]),
        flags: [.write, .denyoom, .fast],
        group: .string,
        since: "2.0.0",
        complexity: "O(1) on average, because the capacity of a string doubles when it is full",
        syntax: "<key:key> <value>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        let entry = call.lookUp(key)
        if let entry {
            guard entry.isString else { throw .wrongType }
            try call.checkStringLength(entry.string.byteCount, plus: call.arguments[2].count)
        }
        let length = call.keyspace(of: key).append(call.arguments[2], to: key, in: call.database)
        call.didChange(key, .string("append"), isNew: entry == nil)
        call.reply.integer(length)
    }

    static let strlen = Command(
        "strlen",
        "Returns the length of a string in bytes.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly]),
        flags: [.readonly, .fast],
        group: .string,
        since: "2.2.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let entry = call.read(call.key(1)) else { return call.reply.integer(0) }
        guard entry.isString else { throw .wrongType }
        call.reply.integer(entry.string.byteCount)
    }

    static let setrange = Command(
        "setrange",
        "Overwrites a part of a string from an offset on.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom],
        traits: .takesSize,
        group: .string,
        since: "2.2.0",
        complexity: "O(1) for short strings, O(M) where M is the number of written bytes",
        syntax: "<key:key> <offset:integer> <value>"
    ) { call throws(CommandError) in
        let offset = Int(try call.integer(2))
        guard offset >= 0 else { throw .offsetOutOfRange }
        let key = call.key(1)
        let value = call.arguments[3]
        let entry = call.lookUp(key)
        if let entry, !entry.isString { throw .wrongType }
        guard !value.isEmpty else { return call.reply.integer(entry?.string.byteCount ?? 0) }
        try call.checkStringLength(offset, plus: value.count)

        let string = call.keyspace(of: key).edit(key, in: call.database, growingTo: offset + value.count)
        string.write(value, at: offset)
        call.didChange(key, .string("setrange"), isNew: entry == nil)
        call.reply.integer(string.count)
    }

    static let getrange = Command(
        "getrange",
        "Returns the bytes in a range of a string.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .string,
        since: "2.4.0",
        complexity: "O(N) where N is the number of returned bytes; O(1) for small strings",
        syntax: "<key:key> <start:integer> <end:integer>"
    ) { call throws(CommandError) in
        try replyRange(call)
    }

    static let substr = Command(
        "substr",
        "Returns the bytes in a range of a string. This is the old name of GETRANGE.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .string,
        since: "1.0.0",
        complexity: "O(N) where N is the number of returned bytes; O(1) for small strings",
        syntax: "<key:key> <start:integer> <end:integer>"
    ) { call throws(CommandError) in
        try replyRange(call)
    }

    private static func replyRange(_ call: Call) throws(CommandError) {
        let (first, last) = (Int(try call.integer(2)), Int(try call.integer(3)))
        guard let entry = call.read(call.key(1)) else { return call.reply.bulk("") }
        guard entry.isString else { throw .wrongType }
        guard !endsBeforeItBegins(first, last) else { return call.reply.bulk("") }
        entry.string.withBytes { string in
            call.reply.bulk(string[Range(from: first, through: last, of: string.count)])
        }
    }
}

/// Whether both positions count from the end and are in the wrong order. Redis checks this before it clamps them to the
/// string, so -100 to -200 of a short string is empty, not the first byte.
func endsBeforeItBegins(_ first: Int, _ last: Int) -> Bool { first < 0 && last < 0 && first > last }

extension Range<Int> {
    /// The positions from `first` through `last` in a sequence of `count` elements. Negative positions count from the
    /// end. Positions before the start become 0, and the range is cut off at the end.
    init(from first: Int, through last: Int, of count: Int) {
        let lower = Swift.max(0, first < 0 ? count + first : first)
        let upper = Swift.min(count - 1, Swift.max(0, last < 0 ? count + last : last))
        self = lower <= upper ? lower..<(upper + 1) : 0..<0
    }
}

extension Call {
    /// Throws an error if a string of `count + more` bytes would exceed `proto-max-bulk-len`.
    func checkStringLength(_ count: Int, plus more: Int) throws(CommandError) {
        let (sum, isTooLarge) = count.addingReportingOverflow(more)
        guard !isTooLarge, allowsString(byteCount: sum) else { throw .stringTooLong }
    }
}
