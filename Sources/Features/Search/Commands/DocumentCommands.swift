// The old commands that name documents by their keys. They are HGETALL and DEL for the hashes that an index covers.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather

enum DocumentCommands {
    static let all = [get, getSeveral, delete]

    private static let get = Command(
        "ft.get",
        "Returns the fields of a hash that an index covers.",
        arity: .exactly(3),
        keys: .one(at: 2, [.readOnly, .access]),
        flags: .readonly,
        group: .search,
        since: "1.0.0",
        complexity: "O(N) where N is the number of fields",
        syntax: "<index> <key:key>",
        Command.reportingErrors { writeFields(of: $0.key(2), try $0.schema(orThrow: .unknownIndex), $0) }
    )

    private static let getSeveral = Command(
        "ft.mget",
        "Returns the fields of several hashes that an index covers.",
        arity: .atLeast(3),
        keys: .all(from: 2, [.readOnly, .access]),
        flags: .readonly,
        group: .search,
        since: "1.0.0",
        complexity: "O(N) where N is the number of fields",
        syntax: "<index> <key:key>...",
        Command.reportingErrors { call in
            let schema = try call.schema(orThrow: .unknownIndex)
            call.reply.array(call.arguments.count - 2)
            for index in 2..<call.arguments.count { writeFields(of: call.key(index), schema, call) }
        }
    )

    static let delete = Command(
        "ft.del",
        "Deletes a key that an index covers.",
        arity: .atLeast(3),
        keys: .one(at: 2, [.remove, .delete]),
        flags: .write,
        group: .search,
        since: "1.0.0",
        syntax: "<index> <key:key> [DD]",
        Command.reportingErrors { call in
            var words = OptionReader(call, from: 3)
            _ = words.take("DD")
            guard words.isAtEnd else { throw words.unknownArgument }
            let (schema, key) = (try call.schema(orThrow: .unknownIndex), call.key(2))
            guard document(call.lookUp(key), of: key, schema, call) != nil else { return call.reply.integer(0) }
            call.removeDocument(key)
            call.propagateNothingElse()
            call.reply.integer(1)
        }
    )

    private static func document(_ entry: Entry?, of key: Key, _ schema: Schema, _ call: Call) -> StoredDocument? {
        guard call.database == 0, schema.covers(key.bytes), let entry else { return nil }
        return StoredDocument(entry, in: call.keyspace(of: key), isJSON: schema.definition.isJSON)
    }

    private static func writeFields(of key: Key, _ schema: Schema, _ call: Call) {
        guard let fields = document(call.read(key), of: key, schema, call)?.allFields(hasAllMatches: false) else {
            return call.reply.null()
        }
        call.reply.array(fields.count)
        for field in fields { field.write(to: call.reply) }
    }
}

extension Call {
    /// Deletes a key of database 0, and passes that on as DEL.
    func removeDocument(_ key: Key) {
        executor.preserve(key, in: 0)
        guard keyspace(of: key).remove(key, in: 0) else { return }
        didChange(key, database: 0)
        notify(.deleted, key, database: 0)
        effects?.add("DEL", key, in: 0)
    }
}
