// The commands that read the elements, the graph and the sizes of a vector set.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension VectorCommands {
    static let cardinality = Command(
        "vcard",
        "Returns the number of elements in a vector set.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.vectorSet()?.value.count ?? 0)
    }

    static let dimension = Command(
        "vdim",
        "Returns the dimension of the vectors in a vector set, after REDUCE.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let box = try call.vectorSet() else { throw .text("ERR key does not exist") }
        call.reply.integer(box.value.space.dimension)
    }

    static let isMember = Command(
        "vismember",
        "Tells whether a vector set has an element.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.2.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: "<key:key> <element>"
    ) { call throws(CommandError) in
        call.reply.boolean(try element(call) != nil)
    }

    static let embedding = Command(
        "vemb",
        "Returns the vector of an element, as far as its quantization has kept it.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: "<key:key> <element> [RAW]"
    ) { call throws(CommandError) in
        guard (3..<call.arguments.count).allSatisfy({ call.arguments[$0].isWord("RAW") }) else {
            throw .text("ERR invalid option")
        }
        guard let (box, node) = try element(call) else { return call.reply.null() }
        let (space, record, reply) = (box.value.space, box.value.index.vectors[node], call.reply)
        defer { withExtendedLifetime(box) {} }
        guard call.arguments.count > 3 else {
            reply.array(space.dimension)
            return space.vector(of: record).forEach { reply.double(Double($0)) }
        }
        reply.array(space.quantization == .int8 ? 4 : 3)
        reply.simple(space.quantization.name)
        reply.bulk(space.code(of: record))
        reply.double(Double(space.norm(of: record)))
        if space.quantization == .int8 { reply.double(Double(space.range(of: record))) }
    }

    static let getAttributes = Command(
        "vgetattr",
        "Returns the JSON attributes of an element of a vector set.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: "<key:key> <element>"
    ) { call throws(CommandError) in
        guard let (box, node) = try element(call) else { return call.reply.null() }
        box.value.labels.withAttributes(of: node) { call.reply.bulk($0) } ?? call.reply.null()
    }

    static let links = Command(
        "vlinks",
        "Returns the neighbors of an element in each layer of the graph, from the top.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: "<key:key> <element> [WITHSCORES]"
    ) { call throws(CommandError) in
        let hasScores = call.arguments.count == 4 && call.arguments[3].isWord("WITHSCORES")
        guard hasScores || call.arguments.count == 3 else { throw .wrongArity }
        guard let (box, node) = try element(call) else { return call.reply.null() }
        let (set, top) = (box.value, box.value.index.level(of: node))
        call.reply.array(top + 1)
        for level in (0...top).reversed() {
            let links = set.index.links(of: node, in: level)
            if hasScores { call.reply.map(links.count) } else { call.reply.array(links.count) }
            for other in links {
                set.labels.withName(of: other) { call.reply.bulk($0) }
                if hasScores { call.reply.double(Neighbor(other, set.index.distance(node, other)).score) }
            }
        }
    }

    static let info = Command(
        "vinfo",
        "Returns the options and sizes of a vector set.",
        arity: .exactly(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: [.readonly, .fast],
        group: .vectorSet,
        since: "8.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        guard let set = try call.vectorSet()?.value else { return call.reply.nullArray() }
        let numbers: [(StaticString, Int)] = [
            ("hnsw-m", set.linkCount), ("vector-dim", set.space.dimension),
            ("projection-input-dim", set.projection?.inputDimension ?? 0), ("size", set.count),
            ("max-level", set.index.layers.count - 1), ("attributes-count", set.labels.attributedCount),
            ("vset-uid", 0), ("hnsw-max-node-uid", set.count),
        ]
        call.reply.map(1 + numbers.count)
        call.reply.simple("quant-type" as StaticString)
        call.reply.simple(set.space.quantization.name)
        for (name, number) in numbers {
            call.reply.simple(name)
            call.reply.integer(number)
        }
    }

    static let randomMember = Command(
        "vrandmember",
        "Returns random elements of a vector set. With a negative count, they may repeat.",
        arity: .atLeast(2),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        traits: .takesSize,
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(N) where N is the number of returned elements",
        tips: ["nondeterministic_output"],
        syntax: "<key:key> [<count:integer>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .wrongArity }
        let keyspace = call.keyspace(of: call.key(1))
        guard call.arguments.count == 3 else {
            guard let box = try call.vectorSet() else { return call.reply.null() }
            return box.value.labels.withName(of: keyspace.randomNumber(below: box.value.count)) { call.reply.bulk($0) }
        }
        _ = try call.integer(2, orThrow: .text("ERR COUNT value is not an integer"))
        let draw = try RandomDraw(call, at: 2)
        guard draw.count > 0, let labels = try call.vectorSet()?.value.labels else { return call.reply.array(0) }
        let count = draw.mayRepeat ? draw.count : min(draw.count, labels.count)
        try call.prepareToVisit(count)
        call.reply.array(count)
        func write(_ node: Int) { labels.withName(of: node) { call.reply.bulk($0) } }
        if draw.mayRepeat {
            return draw.inPortions(of: labels.count, call) {
                for _ in 0..<$0 { write(keyspace.randomNumber(below: labels.count)) }
            }
        }
        // Source: Floyd's algorithm for a sample without repetitions.
        var chosen = Set<Int>(minimumCapacity: count)
        for last in labels.count - count..<labels.count {
            let node = keyspace.randomNumber(below: last + 1)
            write(chosen.insert(node).inserted ? node : chosen.insert(last).memberAfterInsert)
        }
    }

    static let range = Command(
        "vrange",
        "Returns the elements of a vector set between two names, in the order of their bytes.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .vectorSet,
        since: "8.4.0",
        complexity: "O(log(N)+M) for N elements, of which M are returned",
        syntax: "<key:key> <start> <end> [<count:integer>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 5 else { throw .wrongArity }
        let given = call.arguments.count == 5 ? try call.integer(4, orThrow: .text("ERR invalid COUNT value")) : -1
        let start = try Bound(call.arguments[2], "ERR invalid start range format")
        let end = try Bound(call.arguments[3], "ERR invalid end range format")
        guard !call.arguments[2].isWord("+"), !call.arguments[3].isWord("-") else {
            throw .text("ERR '-' can only be used as first argument, '+' only as second")
        }
        guard let labels = try call.vectorSet()?.value.labels, given != 0 else { return call.reply.array(0) }
        let (limit, opening) = (given < 0 ? .max : Int(given), call.reply.openArray())
        var count = 0
        let quickLimit = call.host.mayLeaveWorker ? Call.longVisit : .max
        labels.visit(from: start.name) { _, name in
            guard end.allows(name, side: -1) else { return false }
            guard start.allows(name, side: 1) else { return true }
            call.reply.bulk(name)
            count += 1
            return count < limit && count <= quickLimit
        }
        guard count <= quickLimit else {
            call.reply.rewind(to: opening)
            throw .takesLong
        }
        call.reply.closeArray(opening, count: count)
    }

    /// Returns the set of the call, and the node that the second argument names.
    private static func element(_ call: Call) throws(CommandError) -> (box: Box<VectorSet>, node: Int)? {
        guard let box = try call.vectorSet() else { return nil }
        return box.value.labels.node(named: call.arguments[2]).map { (box, $0) }
    }
}

/// An end of the range of VRANGE: `[name`, `(name`, `-` or `+`.
private struct Bound {
    let name: Bytes?
    private let isIncluded: Bool

    init(_ text: Bytes, _ error: StaticString) throws(CommandError) {
        isIncluded = text.count > 1 && text[0] == UInt8(ascii: "[")
        name = isIncluded || text.count > 1 && text[0] == UInt8(ascii: "(") ? text[1..<text.count] : nil
        guard name != nil || text.isWord("-") || text.isWord("+") else { throw .text(error) }
    }

    /// - Parameter side: 1 if the range lies after this bound, and −1 if it lies before it.
    func allows(_ other: Bytes, side: Int) -> Bool {
        guard let order = name.map(other.order) else { return true }
        return order == 0 ? isIncluded : order.signum() == side
    }
}

extension Quantization {
    fileprivate var name: StaticString {
        switch self {
        case .none: "f32"
        case .int8: "int8"
        case .binary: "bin"
        }
    }
}
