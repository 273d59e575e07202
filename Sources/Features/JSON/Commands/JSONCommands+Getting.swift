// The commands that return values: as text, or as nested replies.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension JSONCommands {
    static let get = Command(
        "json.get",
        "Returns the values at paths of a document as JSON text.",
        arity: .atLeast(2),
        keys: .readDocument,
        flags: .readonly,
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the values",
        syntax: "<key:key> [INDENT <indent>] [NEWLINE <newline>] [SPACE <space>] [<path>...]",
        running { call throws(JSONError) in
            let (layout, paths) = try layoutAndPaths(call)
            guard let root = try call.readDocument(call.key(1)) else { return call.reply.null() }
            var work = Work(for: call, documentBytes: root.usedBytes)
            var text: [UInt8] = []
            if paths.count > 1 {
                try write(paths, of: root, to: &text, work: &work)
            } else {
                let path = paths.first ?? .legacyRoot
                guard try write(path.query, of: root, onlyFirst: path.isLegacy, to: &text, work: &work) else {
                    throw path.noMatch()
                }
            }
            if !layout.isCompact {
                text = try text.withBytes { (text) throws(JSONError) in try layout.apply(to: text, work: &work) }
            }
            call.reply.bulk(bytes: text)
        }
    )

    private static func layoutAndPaths(_ call: Call) throws(JSONError) -> (TextFormat, [Path]) {
        var (layout, paths, pathByteCount) = (TextFormat(), [Path](), 0)
        var options = OptionReader(call, from: 2)
        func takeValue() throws(JSONError) -> [UInt8] {
            guard let value = options.word() else { throw .command(.wrongArity) }
            return value.array
        }
        while !options.isAtEnd {
            if options.take("INDENT") {
                layout.indent = try takeValue()
            } else if options.take("NEWLINE") {
                layout.newline = try takeValue()
            } else if options.take("SPACE") {
                layout.space = try takeValue()
            } else if options.take("FORMAT") {
                throw .text("ERR the option FORMAT is not supported")
            } else if !options.take("NOESCAPE"), let word = options.word() {
                pathByteCount += word.count
                guard pathByteCount <= PathParser.greatestByteCount else { throw .text("ERR paths have at most 1 MB") }
                try call.prepare(forSteps: pathByteCount)
                paths.append(try Path(word))
            }
        }
        return (layout, paths)
    }

    /// Writes an object whose names are the paths.
    private static func write(_ paths: [Path], of root: JSONNode, to text: inout [UInt8], work: inout Work)
        throws(JSONError)
    {
        let areLegacy = paths.allSatisfy(\.isLegacy)
        var known = Set<[UInt8]>()
        for path in paths where known.insert(path.text.array).inserted {
            text.append(text.isEmpty ? .objectStart : .comma)
            text.append(quoting: path.text.text)
            text.append(.colon)
            guard try write(path.query, of: root, onlyFirst: areLegacy, to: &text, work: &work) else {
                throw .noMatch(path: path.text.array, wanted: nil)
            }
        }
        text.append(.objectEnd)
    }

    /// Writes an array of the selected values, or only the first value. Returns false if that one is missing.
    private static func write(
        _ query: PathQuery,
        of root: JSONNode,
        onlyFirst: Bool,
        to text: inout [UInt8],
        work: inout Work
    ) throws(JSONError) -> Bool {
        let nodes = try query.nodes(in: root, work: &work)
        if onlyFirst { return try nodes.first?.write(to: &text, work: &work) != nil }
        // The whole reply is checked first, so that a refusal is quick.
        let byteCount = nodes.reduce(2) { $0 + 1 + $1.usedBytes }
        try work.write(byteCount: byteCount)
        if text.isEmpty { text.reserveCapacity(byteCount) }
        text.append(.arrayStart)
        for (index, node) in nodes.enumerated() {
            if index > 0 { text.append(.comma) }
            node.write(to: &text)
        }
        text.append(.arrayEnd)
        return true
    }

    static let getSeveral = Command(
        "json.mget",
        "Returns the values at one path of several documents as JSON text.",
        arity: .atLeast(3),
        keys: .allButLast(from: 1, [.readOnly, .access]),
        flags: .readonly,
        routing: .split(.inKeyOrder),
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the values",
        syntax: "<key:key>... <path>",
        running { call throws(JSONError) in
            let last = call.arguments.count - 1
            let path = try call.path(last)
            // A key of another type counts as missing.
            let roots = (1..<last).map { try? call.readDocument(call.key($0)) }
            var work = Work(for: call, documentBytes: roots.reduce(0) { $0 + ($1?.usedBytes ?? 0) })
            let texts = try roots.map { (root) throws(JSONError) -> [UInt8]? in
                guard let root else { return nil }
                var text: [UInt8] = []
                return try write(path.query, of: root, onlyFirst: path.isLegacy, to: &text, work: &work) ? text : nil
            }
            call.reply.each(texts, call.reply.bulk(bytes:))
        }
    )

    static let resp = Command(
        "json.resp",
        "Returns the values at a path of a document as nested replies.",
        arity: .atLeast(2),
        keys: .readDocument,
        flags: .readonly,
        group: .json,
        since: "1.0.0",
        complexity: "O(N) where N is the size of the values",
        syntax: "<key:key> [<path>]",
        running { call throws(JSONError) in
            try call.requireArguments(atMost: 3)
            let path = try call.path(2)
            guard var (nodes, work) = try call.select(path) else { return call.reply.null() }
            guard !path.isLegacy || !nodes.isEmpty else { throw path.noMatch() }
            // Each value is a reply of its own, which costs more than its text.
            for node in nodes { try work.write(byteCount: 2 * node.usedBytes) }
            if path.isLegacy { nodes.removeSubrange(1...) } else { call.reply.array(nodes.count) }
            for node in nodes { write(node, to: call.reply) }
        }
    )

    private static func write(_ node: JSONNode, to reply: ReplyBuffer) {
        switch node.kind {
        case .null: reply.null()
        case .boolean: reply.simple("\(node.isTrue)")
        case .integer, .number: if let number = node.number { reply.number(number) }
        case .string: node.withString { reply.bulk($0) }
        case .array:
            reply.array(1 + node.count)
            reply.simple("[")
            for element in node.children { write(element, to: reply) }
        case .object:
            reply.array(1 + 2 * node.count)
            reply.simple("{")
            for member in node.children {
                reply.name(of: member)
                write(member, to: reply)
            }
        }
    }
}

extension JSONNode {
    func write(to text: inout [UInt8], work: inout Work) throws(JSONError) {
        try work.write(byteCount: usedBytes)
        write(to: &text)
    }
}

extension ReplyBuffer {
    func name(of member: JSONNode) { member.name.withBytes { $0.withUnescaped { bulk($0) } } }
}
