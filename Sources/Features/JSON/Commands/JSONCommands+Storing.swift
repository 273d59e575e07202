// The commands that store and remove values of any type.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension JSONCommands {
    static let set = Command(
        "json.set",
        "Stores JSON at a path of a document, or creates the document.",
        arity: .atLeast(4),
        keys: .changedDocument,
        flags: [.write, .denyoom],
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the new values",
        syntax: "<key:key> <path> <value> [condition(NX | XX)] [FPHA <type>]",
        running { call throws(JSONError) in
            let condition = try setCondition(call)
            let (key, path, new) = (call.key(1), try call.path(2), try call.value(3))
            guard let box = try call.findDocument(key) else {
                guard condition != .ifPresent else { return call.storeNothing(nil) }
                return try create(key, at: path, new.value, call, .json("json.set"))
            }
            let isStored = try call.edit(box, of: key, within: [path.query.member], .json("json.set")) {
                (editor, document) throws(JSONError) in
                try editor.set(path.query, to: new, condition, in: &document)
            }
            if isStored { call.reply.ok() } else { call.storeNothing(nil) }
        }
    )

    /// FPHA lets Redis round the numbers of arrays to save memory. Here they keep all digits.
    private static func setCondition(_ call: Call) throws(JSONError) -> Editor.Condition {
        var condition = Editor.Condition.always
        var options = OptionReader(call, from: 4)
        while !options.isAtEnd {
            if condition == .always, options.take("NX") {
                condition = .ifMissing
            } else if condition == .always, options.take("XX") {
                condition = .ifPresent
            } else {
                let precisions: [StaticString] = ["FP16", "BF16", "FP32", "FP64"]
                guard options.take("FPHA"), precisions.contains(where: { options.take($0) }) else {
                    throw .command(.syntax)
                }
            }
        }
        return condition
    }

    private static func create(_ key: Key, at path: Path, _ value: Piece, _ call: Call, _ event: KeyEvent)
        throws(JSONError)
    {
        guard path.isRoot else { throw .needsRoot }
        _ = call.makeBox(key, Document(value))
        call.didChange(key, event)
        call.reply.ok()
    }

    static let setSeveral = Command(
        "json.mset",
        "Stores JSON at paths of several documents. An error changes none of them.",
        arity: .atLeast(4),
        keys: .all(from: 1, step: 3, [.readWrite, .access, .update]),
        flags: [.write, .denyoom],
        group: .json,
        since: "2.6.0",
        complexity: "O(N) where N is the size of the new values",
        syntax: "triplet{<key:key> <path> <value>}...",
        running { call throws(JSONError) in
            guard call.arguments.count % 3 == 1 else { throw .command(.wrongArity) }
            let values = try call.values(stride(from: 3, to: call.arguments.count, by: 3))
            var (copies, changed, stepCount) = ([[UInt8]: Document](), [Int](), 0)
            var dependsOnDialect = false
            var members: [[UInt8]: Set<MemberPath>] = [:]
            for (index, new) in zip(stride(from: 1, to: call.arguments.count, by: 3), values) {
                let (name, path) = (call.arguments[index].array, try call.path(index + 1))
                let stored = try call.findDocument(call.key(index))?.value
                guard stored != nil || path.isRoot else { throw .needsRoot }
                let original = copies[name] == nil || path.isRoot ? nil : stored
                var document = copies.removeValue(forKey: name) ?? stored ?? Document(Piece(canonical: "null"))
                var editor = Editor(for: call, document)
                let isStored = try editor.set(path.query, to: new, in: &document, changedFrom: original)
                if isStored { changed.append(index) }
                // Redis passes on all triplets, and does not tell which of them have found or created their paths.
                if !isStored, call.host.hasChangedPrimary, call.host.primaryMayCreatePaths {
                    throw .command(.notStored)
                }
                dependsOnDialect = dependsOnDialect || editor.work.dependsOnDialect || !isStored
                copies[name] = document
                members[name, default: []].insert(path.query.member)
                stepCount += editor.work.stepCount + path.text.count
                try call.prepare(forSteps: stepCount)
            }
            var recorded: Set<[UInt8]> = []
            for index in changed {
                let key = call.key(index)
                guard let document = copies[key.bytes.array] else { continue }
                if dependsOnDialect, recorded.insert(key.bytes.array).inserted {
                    call.propagateWhole(document, of: key)
                }
                let box = try call.findDocument(key) ?? call.makeBox(key, document)
                // The first report covers the changes of all triplets with this key.
                call.keyspace(of: key).confineChange(to: Array(members.removeValue(forKey: key.bytes.array) ?? [])) {
                    call.change(box, of: key, .json("json.mset")) { $0 = document }
                }
            }
            call.reply.ok()
        }
    )

    static let merge = Command(
        "json.merge",
        "Applies a merge patch (RFC 7396) at a path of a document, or creates the document.",
        arity: .exactly(4),
        keys: .changedDocument,
        flags: [.write, .denyoom],
        group: .json,
        since: "2.6.0",
        complexity: "O(N) where N is the size of the patch",
        syntax: "<key:key> <path> <value>",
        running { call throws(JSONError) in
            let (key, path, patch) = (call.key(1), try call.path(2), try call.value(3))
            guard let box = try call.findDocument(key) else {
                return try create(key, at: path, patch.value, call, .json("json.merge"))
            }
            let isStored = try call.edit(
                box,
                of: key,
                within: members(patch.value.node, at: path.query),
                .json("json.merge")
            ) {
                (editor, document) throws(JSONError) in
                try editor.merge(patch, at: path.query, in: &document)
            }
            if isStored { call.reply.ok() } else { call.storeNothing(nil) }
        }
    )

    /// The members that a merge patch changes.
    private static func members(_ patch: JSONNode, at query: PathQuery) -> [MemberPath] {
        let member = query.member
        guard query.isSingular, member.count == query.steps.count, patch.kind == .object, (1...64).contains(patch.count)
        else { return [member] }
        return patch.children.map { member + [$0.name] }
    }

    static let delete = removing("json.del", "Removes the values at a path of a document, or the document.")
    static let forget = removing("json.forget", "Removes values like JSON.DEL.")

    private static func removing(_ name: String, _ summary: String) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(2),
            keys: .one(at: 1, [.readWrite, .access, .delete]),
            flags: .write,
            group: .json,
            since: "1.0.0",
            complexity: "O(N) where N is the size of the removed values",
            syntax: "<key:key> [<path>]",
            running { call throws(JSONError) in
                try call.requireArguments(atMost: 3)
                let (key, path) = (call.key(1), try call.path(2))
                guard let box = try call.findDocument(key) else { return call.reply.integer(0) }
                guard !path.isRoot else {
                    call.keyspace(of: key).remove(key, in: call.database, lazily: true)
                    call.didChange(key, .json("json.del"))
                    return call.reply.integer(1)
                }
                var removesKey = false
                let count = try call.edit(box, of: key, within: [path.query.member], .json("json.del")) {
                    (editor, document) throws(JSONError) in
                    let count = try editor.remove(path.query, in: &document)
                    // Redis removes a document with its last value.
                    removesKey = editor.work.choose(standard: false, redis: count > 0 && document.root.node.count == 0)
                    return count
                }
                if removesKey {
                    call.keyspace(of: key).remove(key, in: call.database, lazily: true)
                    call.didChange(key, .json("json.del"))
                    call.propagate("DEL", key)
                }
                call.reply.integer(count)
            }
        )
    }

    static let clear = Command(
        "json.clear",
        "Empties the arrays and objects at a path of a document, and sets the numbers to 0.",
        arity: .atLeast(2),
        keys: .changedDocument,
        flags: .write,
        group: .json,
        since: "2.0.0",
        complexity: "O(N) where N is the size of the values",
        syntax: "<key:key> [<path>]",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 3)
            let (key, path) = (call.key(1), try call.path(2))
            guard let box = try call.findDocument(key) else { throw .noKey }
            let results = try call.edit(box, of: key, within: [path.query.member], .json("json.clear")) {
                (editor, document) throws(JSONError) in
                try editor.change(try editor.outermost(of: path.query, in: document), in: &document, empty)
            }
            call.reply.integer(results.count { $0 != nil })
        }
    )

    private static func empty(_ value: inout Piece, _ work: inout Work) throws(JSONError) -> Bool? {
        let kind = value.node.kind
        guard kind.isContainer || kind.isNumeric else { return nil }
        let empty = Piece(canonical: kind == .array ? "[]" : kind == .object ? "{}" : "0")
        guard value.text != empty.text, value.node.number?.double != 0 else { return nil }
        try work.free(value)
        value = empty
        return true
    }
}
