// The commands with which Redis 8.12 tells its replicas and files of Roaring bitmaps. Here, these values are strings.

internal import ApusKeyspace
internal import ApusProtocol

extension BitmapCommands {
    static let bitconvert = Command(
        "bitconvert",
        "Creates a missing bitmap without bits. Only a primary or an append-only file can send it.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom],
        group: .bitmap,
        since: "8.12.0",
        status: .system,
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard call.host.isReplaying else { throw .onlyInReplay }
        let key = call.key(1)
        try call.requireNothing(or: .string)
        if call.type(of: key) == nil {
            call.set(key, to: key.bytes[0..<0])
            call.propagate("SET", key, "")
        }
        call.reply.ok()
    }

    static let bitroarop = Command(
        "bitroarop",
        "Works like BITOP. Only a primary or an append-only file can send it.",
        arity: .atLeast(4),
        keys: .one(at: 2, [.overwrite, .update]),
        .all(from: 3, [.readOnly, .access]),
        flags: [.write, .denyoom],
        group: .bitmap,
        since: "8.12.0",
        status: .system,
        complexity: "O(N) where N is the length of the longest string",
        syntax: "<operation> <destkey:key> <key:key>..."
    ) { call throws(CommandError) in
        guard call.host.isReplaying else { throw .onlyInReplay }
        try storeCombination(call, isNewCommand: true)
    }
}

extension CommandError {
    fileprivate static let onlyInReplay = text("ERR Only a primary or an append-only file can send this command")
}
