// The feature of vector sets, and the commands that change a set. As in Redis, they publish no events of their own.

public import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Feature {
    public static let vectorSets = Feature(
        commands: VectorCommands.all,
        valueTypes: [VectorSet.self],
        module: Module("vectorset", version: 1)
    )
}

extension Command.Group {
    static let vectorSet = Self("vector-set", category: "vectorset")
}

enum VectorCommands {
    static let all = [
        add, remove, setAttributes, search,
        cardinality, dimension, isMember, embedding, getAttributes, links, info, randomMember, range,
    ]

    static let add = Command(
        "vadd",
        "Adds an element to a vector set, or replaces its vector.",
        arity: .atLeast(5),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom],
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: """
            <key:key> [REDUCE <dim:integer>] vector(FP32 <bytes> | VALUES values{<num:integer> <value:double>...}) <element> [CAS]
            [quantization(NOQUANT | Q8 | BIN)] [EF <breadth:integer>] [SETATTR <attributes>] [M <numlinks:integer>]
            """
    ) { call throws(CommandError) in
        let (request, key) = (try AddRequest(call), call.key(1))
        let present = try call.findBox(key, of: VectorSet.self)
        if let refusal = request.refusal(by: present?.value) { return call.reply.error(refusal) }
        let projectionWork = (request.reducedDimension ?? 0) * request.vector.count / (present == nil ? 8 : 128)
        try call.prepareToVisit((present?.value.searchWork(ef: request.efConstruction) ?? 0) + projectionWork)
        let box = present ?? call.makeBox(key, request.makeSet())
        let vector = box.value.projection?.apply(to: request.vector) ?? request.vector
        var isNew = false
        call.change(box, of: key) { set in
            isNew = set.add(
                request.name,
                vector,
                attributes: request.attributes,
                efConstruction: request.efConstruction
            )
        }
        call.reply.boolean(isNew)
    }

    static let remove = Command(
        "vrem",
        "Removes an element from a vector set.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements",
        syntax: "<key:key> <element>"
    ) { call throws(CommandError) in
        try changeElement(call) { $0.remove($1) }
    }

    static let setAttributes = Command(
        "vsetattr",
        "Replaces the JSON attributes of an element of a vector set. An empty string removes them.",
        arity: .exactly(4),
        keys: .one(at: 1, [.readWrite, .update]),
        flags: [.write, .denyoom, .fast],
        group: .vectorSet,
        since: "8.0.0",
        syntax: "<key:key> <element> <json>"
    ) { call throws(CommandError) in
        let set = try call.findBox(call.key(1), of: VectorSet.self)
        try call.requirePlace(set?.value.labels.node(named: call.arguments[2]) != nil)
        try changeElement(call) { $0.setAttributes(of: $1, to: call.arguments[3]) }
    }

    /// Lets `body` change the element that the second argument names, and replies whether it exists.
    private static func changeElement(_ call: Call, _ body: (inout VectorSet, _ node: Int) -> Void) throws(CommandError)
    {
        let key = call.key(1)
        guard let box = try call.findBox(key, of: VectorSet.self),
            let node = box.value.labels.node(named: call.arguments[2])
        else { return call.reply.boolean(false) }
        call.change(box, of: key) { body(&$0, node) }
        call.reply.boolean(true)
    }
}

/// The arguments of VADD. Each call must repeat the options with which its set was created.
private struct AddRequest {
    let vector: [Float]
    let name: Bytes
    private(set) var reducedDimension: Int?
    private(set) var attributes: Bytes?
    private(set) var efConstruction = 200
    private var quantization = Quantization.int8
    private var linkCount = VectorSet.usualLinkCount

    init(_ call: Call) throws(CommandError) {
        var options = OptionReader(call, from: 2)
        if options.take("REDUCE") {
            reducedDimension = try options.number(
                in: 1...VectorSpace.greatestDimension,
                "ERR invalid vector specification"
            )
        }
        vector = try options.vector(for: call)
        guard reducedDimension ?? 0 <= vector.count else { throw .text("ERR invalid vector specification") }
        name = try options.word(orThrow: .wrongArity)
        while !options.isAtEnd { try readOption(&options) }
        guard (reducedDimension ?? 0) * vector.count <= Projection.greatestSize || call.host.isReplaying else {
            throw .text("ERR the matrix of REDUCE would have more than 33554432 numbers")
        }
    }

    private mutating func readOption(_ options: inout OptionReader) throws(CommandError) {
        if options.take("NOQUANT") {
            quantization = .none
        } else if options.take("Q8") {
            quantization = .int8
        } else if options.take("BIN") {
            quantization = .binary
        } else if options.take(beforeValue: "EF") {
            efConstruction = try options.ef()
        } else if options.take(beforeValue: "M") {
            linkCount = try options.number(in: VectorSet.linkCounts, "ERR invalid M")
        } else if options.take(beforeValue: "SETATTR") {
            attributes = options.word()
        } else if !options.take("CAS") {  // It only chooses a thread in Redis.
            throw .text("ERR invalid option after element")
        }
    }

    /// The error if the set has other options; nil if the element can be added.
    func refusal(by set: VectorSet?) -> String? {
        guard let set else { return nil }
        if set.space.quantization != quantization { return "ERR asked quantization mismatch with existing vector set" }
        if set.linkCount != linkCount { return "ERR asked M value mismatch with existing vector set" }
        if set.count == VectorIndex.greatestCount { return "ERR the vector set is full" }
        if set.space.dimension != (set.projection == nil ? vector.count : reducedDimension) {
            return set.dimensionMismatch(vector.count)
        }
        guard reducedDimension != nil else { return nil }
        guard let projection = set.projection else {
            return "ERR cannot add projection to existing set without projection"
        }
        return projection.inputDimension == vector.count ? nil : projection.mismatch(vector.count)
    }

    func makeSet() -> VectorSet {
        let space = VectorSpace(dimension: reducedDimension ?? vector.count, quantization: quantization)
        let projection = reducedDimension.map { Projection(from: vector.count, to: $0) }
        return VectorSet(VectorIndex(space, linkCount: linkCount), linkCount: linkCount, projection: projection)
    }
}
