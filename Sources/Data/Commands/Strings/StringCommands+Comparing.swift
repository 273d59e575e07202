// Commands that delete a key depending on its string, and the digest for such conditions: DELIFEQ, DELEX and DIGEST.

internal import ApusKeyspace
internal import ApusProtocol

extension StringCommands {
    static let delifeq = Command(
        "delifeq",
        "Deletes a key if its string equals the given one.",
        arity: .exactly(3),
        keys: .one(at: 1, [.remove, .delete]),
        flags: [.write, .fast],
        group: .string,
        since: "9.0.0",
        syntax: "<key:key> <value>"
    ) { call throws(CommandError) in
        let key = call.key(1)
        guard let entry = call.lookUp(key) else { return call.reply.integer(0) }
        guard entry.isString else { throw .wrongType }
        guard entry.string.isEqual(to: call.arguments[2]) else { return call.reply.integer(0) }
        delete(key, call)
    }

    static let delex = Command(
        "delex",
        "Deletes a key, or only if its string or the digest of its string meets a condition.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readWrite, .delete, .variableFlags], ofCall: accessOfDelex),
        flags: [.write, .fast],
        group: .string,
        since: "8.4.0",
        complexity: "O(1), and O(N) for the digest of a string of N bytes",
        syntax: """
            <key:key> [condition(IFEQ <ifeq-value> | IFNE <ifne-value> | IFDEQ <ifdeq-digest> | IFDNE <ifdne-digest>)]
            """
    ) { call throws(CommandError) in
        let key = call.key(1)
        if call.arguments.count == 2 { return call.lookUp(key) == nil ? call.reply.integer(0) : delete(key, call) }
        guard call.arguments.count == 4 else { throw .wrongArity }
        // As in Redis, the key is checked before the condition.
        guard let entry = call.read(key) else { return call.reply.integer(0) }
        guard entry.isString else { throw .text("ERR Key should be of string type if conditions are specified") }
        guard let condition = ValueCondition(call.arguments[2]) else {
            throw .text("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        }
        guard try condition.isMet(by: entry.string, call.arguments[3]) else { return call.reply.integer(0) }
        delete(key, call)
    }

    private static func accessOfDelex(_ arguments: Arguments) -> KeySpecification.Access {
        arguments.count > 2 && ValueCondition(arguments[2]) != nil ? [.readWrite, .delete] : [.remove, .delete]
    }

    /// Deletes `key`, which exists, and replies 1.
    private static func delete(_ key: Key, _ call: Call) {
        call.keyspace(of: key).remove(key, in: call.database)
        call.didChange(key, .deleted)
        call.propagate("DEL", key)
        call.reply.integer(1)
    }

    static let digest = Command(
        "digest",
        "Returns the XXH3 hash of the string at a key, for the conditions IFDEQ and IFDNE.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .string,
        since: "8.4.0",
        complexity: "O(N) where N is the length of the string",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let entry = call.read(call.key(1)) else { return call.reply.null() }
        guard entry.isString else { throw .wrongType }
        call.reply.bulk(entry.string.digest)
    }
}
