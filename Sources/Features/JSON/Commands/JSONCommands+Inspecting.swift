// The commands that tell something about values. They differ in how they treat a missing key and a legacy path.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension JSONCommands {
    static let type = inspecting("json.type", "Returns the types of the values at a path of a document.") {
        (call, path) throws(JSONError) in
        let names = try call.select(path)?.nodes.map(\.kind.name)
        if call.reply.version == 3 { call.reply.array(1) }
        guard let names, !path.isLegacy || !names.isEmpty else { return call.reply.null() }
        if path.isLegacy { call.reply.bulk(names[0]) } else { call.reply.each(names) { call.reply.bulk($0) } }
    }

    static let stringLength = inspecting("json.strlen", "Returns the bytes in the strings at a path of a document.") {
        (call, path) throws(JSONError) in
        guard let nodes = try call.select(path)?.nodes else { return try answerNoKey(path, call) }
        if path.isLegacy { return call.reply.integer(try first(of: nodes, .string, path).count) }
        answerCounts(of: nodes, .string, call)
    }

    static let arrayLength = inspecting("json.arrlen", "Returns the lengths of the arrays at a path of a document.") {
        (call, path) throws(JSONError) in
        guard let nodes = try call.select(path)?.nodes else { return try answerNoKey(path, call) }
        guard path.isLegacy else { return answerCounts(of: nodes, .array, call) }
        guard let node = nodes.first else { throw path.noMatch() }
        guard node.kind == .array else { throw .noMatch(path: path.text.array, wanted: .array) }
        call.reply.integer(node.count)
    }

    static let objectLength = inspecting("json.objlen", "Returns the sizes of the objects at a path of a document.") {
        (call, path) throws(JSONError) in
        let nodes = try call.select(path)?.nodes
        guard path.isLegacy else {
            guard let nodes else { throw path.noMatch(wanted: .object) }
            return answerCounts(of: nodes, .object, call)
        }
        guard let nodes, !nodes.isEmpty else { return call.reply.null() }
        call.reply.integer(try first(of: nodes, .object, path).count)
    }

    static let objectKeys = inspecting("json.objkeys", "Returns the names in the objects at a path of a document.") {
        (call, path) throws(JSONError) in
        guard var (nodes, work) = try call.select(path) else { return try answerNoKey(path, call) }
        if path.isLegacy {
            guard let node = nodes.first else { return call.reply.null() }
            guard node.kind == .object else { throw path.noMatch(wanted: .object) }
            nodes = [node]
        }
        for node in nodes where node.kind == .object { try work.write(byteCount: node.usedBytes) }
        try call.answer(nodes.map { $0.kind == .object ? $0 : nil }, for: path, wanted: .object) { object in
            call.reply.array(object.count)
            for member in object.children { call.reply.name(of: member) }
        }
    }

    private static func inspecting(
        _ name: String,
        _ summary: String,
        _ body: @escaping @Sendable (Call, Path) throws(JSONError) -> Void
    ) -> Command {
        Command(
            name,
            summary,
            arity: .atLeast(2),
            keys: .readDocument,
            flags: .readonly,
            group: .json,
            since: "1.0.0",
            complexity: "O(N) where N is the size of the reply",
            syntax: "<key:key> [<path>]",
            running { call throws(JSONError) in
                try call.requireArguments(atMost: 3)
                try body(call, try call.path(2))
            }
        )
    }

    static let arrayIndex = Command(
        "json.arrindex",
        "Returns the first index of a value in the arrays at a path of a document.",
        arity: .atLeast(4),
        keys: .readDocument,
        flags: .readonly,
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the arrays",
        syntax: "<key:key> <path> <value> [range{<start:integer> [<stop:integer>]}]",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 6)
            let (path, wanted) = (try call.path(2), try call.value(3).value.node)
            let (start, stop) = (try call.position(4) ?? 0, try call.position(5) ?? 0)
            guard var (nodes, work) = try call.select(path) else { throw path.noMatch() }
            if path.isLegacy { nodes = [try first(of: nodes, .array, path)] }
            let results = try nodes.map { (node) throws(JSONError) -> Int? in
                guard node.kind == .array else { return nil }
                let count = node.count
                try work.spend(count + node.usedBytes / 32)
                // As in Redis, a start behind the array counts as its last index.
                let first = start < 0 ? max(0, start + count) : min(start, max(0, count - 1))
                let end = stop == 0 ? count : stop < 0 ? max(0, stop + count) : stop
                return zip(0..<end, node.children).first { $0 >= first && $1.isEqual(to: wanted, mixesNumbers: false) }?
                    .0
                    ?? -1
            }
            try call.answer(results, for: path, wanted: .array) { call.reply.integer($0) }
        }
    )

    static let debug = Command(
        "json.debug",
        "A container for commands that show how documents are stored.",
        group: .json,
        since: "1.0.0",
        helpCategories: ["json"],
        subcommands: [memory]
    )

    private static let memory = Command(
        "json.debug|memory",
        "Returns the bytes of memory that the values at a path of a document take.",
        arity: .atLeast(3),
        keys: .one(at: 2, [.readOnly]),
        flags: .readonly,
        group: .json,
        since: "1.0.0",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> [<path>]",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 4)
            let path = try call.path(3)
            let sizes = try call.select(path, ofKeyAt: 2)?.nodes.map(\.usedBytes)
            guard path.isLegacy else { return call.reply.each(sizes ?? []) { call.reply.integer($0) } }
            guard let size = (sizes ?? [0]).first else { throw path.noMatch() }
            call.reply.integer(size)
        }
    )

    private static func first(of nodes: [JSONNode], _ kind: JSONType, _ path: Path) throws(JSONError) -> JSONNode {
        guard let node = nodes.first else { throw path.noMatch() }
        guard node.kind == kind else { throw .wrongKind(expected: kind, found: node.kind) }
        return node
    }

    private static func answerCounts(of nodes: [JSONNode], _ kind: JSONType, _ call: Call) {
        call.reply.each(nodes.map { $0.kind == kind ? $0.count : nil }) { call.reply.integer($0) }
    }

    private static func answerNoKey(_ path: Path, _ call: Call) throws(JSONError) {
        guard path.isLegacy else { throw .noKey }
        call.reply.null()
    }
}

extension Call {
    /// Returns the values that `path` selects, and the work so far; nil if the key does not exist.
    func select(_ path: Path, ofKeyAt index: Int = 1) throws(JSONError) -> (nodes: [JSONNode], work: Work)? {
        guard let root = try readDocument(key(index)) else { return nil }
        var work = Work(for: self, documentBytes: root.usedBytes)
        return (try path.query.nodes(in: root, work: &work), work)
    }
}
