// VSIM, which finds the elements of a vector set that are most similar to a vector.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension VectorCommands {
    static let search = Command(
        "vsim",
        "Returns the elements of a vector set that are most similar to a vector or an element.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .vectorSet,
        since: "8.0.0",
        complexity: "O(log(N)) where N is the number of elements; O(N) with TRUTH or a rare FILTER",
        syntax: """
            <key:key> query(ELE <element> | FP32 <bytes> | VALUES values{<num:integer> <value:double>...}) [WITHSCORES]
            [WITHATTRIBS] [COUNT <count:integer>] [EPSILON <delta:double>] [EF <breadth:integer>] [FILTER <expression>]
            [FILTER-EF <effort:integer>] [TRUTH] [NOTHREAD]
            """
    ) { call throws(CommandError) in
        guard let set = try call.vectorSet()?.value else { return call.reply.array(0) }
        var options = OptionReader(call, from: 2)
        var vector: [Float]
        let isElement = options.take("ELE")
        if isElement {
            guard let node = set.labels.node(named: try options.word(orThrow: .wrongArity)) else {
                throw .text("ERR element not found in set")
            }
            vector = set.space.vector(of: set.index.vectors[node])
        } else {
            vector = try options.vector(for: call)
        }
        if vector.count != set.space.dimension || set.projection?.inputDimension == vector.count && !isElement {
            guard let projection = set.projection else { return call.reply.error(set.dimensionMismatch(vector.count)) }
            guard projection.inputDimension == vector.count else {
                return call.reply.error(projection.mismatch(vector.count))
            }
            try call.prepareToVisit(projection.work)
            vector = projection.apply(to: vector)
        }
        let request = try SimilarityRequest(&options)
        var filter: AttributeFilter?
        do throws(FilterError) {
            if let text = request.filterText { filter = try AttributeFilter(text) }
        } catch {
            return request.refuse(error, call.reply)
        }
        let found = try set.space.record(of: vector).withBytes { (query) throws(CommandError) in
            try request.run(query, filter, in: set, call)
        }
        request.write(found.prefix { Double($0.distance) <= 2 * request.epsilon }, of: set, to: call.reply)
    }
}

/// The options of VSIM.
private struct SimilarityRequest {
    /// The most by which a score may be below 1.
    private(set) var epsilon = 1.0
    private(set) var filterText: Bytes?
    private var count = 10
    private var efRuntime = 100
    /// FILTER-EF: the most nodes that a filtered search expands.
    private var effort: Int?
    private var (hasScores, hasAttributes, isExact) = (false, false, false)

    init(_ options: inout OptionReader) throws(CommandError) {
        while !options.isAtEnd {
            if options.take("WITHSCORES") {
                hasScores = true
            } else if options.take("WITHATTRIBS") {
                hasAttributes = true
            } else if options.take("TRUTH") {
                isExact = true
            } else if options.take(beforeValue: "COUNT") {
                count = try options.number(in: 1...Int.max, "ERR invalid COUNT")
            } else if options.take(beforeValue: "EF") {
                efRuntime = try options.ef()
            } else if options.take(beforeValue: "FILTER-EF") {
                effort = try options.number(in: 1...Int.max, "ERR invalid FILTER-EF")
            } else if options.take(beforeValue: "FILTER") {
                filterText = options.word()
            } else if options.take(beforeValue: "EPSILON") {
                let invalid = CommandError.text("ERR invalid EPSILON")
                epsilon = try options.double(allowsHexadecimal: true, orThrow: invalid)
                guard epsilon > 0 else { throw invalid }
            } else if !options.take("NOTHREAD") {
                throw .text("ERR syntax error in VSIM command")
            }
        }
    }

    func refuse(_ error: FilterError, _ reply: ReplyBuffer) {
        guard case .syntax(let offset) = error, let filterText else {
            return reply.error("ERR FILTER expression is nested deeper than \(FilterParser.greatestDepth) levels")
        }
        let rest = filterText[offset..<min(filterText.count, offset + 1024)]
        reply.error("ERR syntax error in FILTER expression near: ", quoting: rest)
    }

    // MARK: Searching

    func run(_ query: Bytes, _ filter: AttributeFilter?, in set: VectorSet, _ call: Call) throws(CommandError)
        -> [Neighbor]
    {
        let wanted = min(count, set.count)
        let efRuntime = max(efRuntime, wanted)
        // In a small set, the graph would lead to most nodes anyway. A scan also follows if the graph gives too few:
        // it can fall apart if it has few links and many equal vectors.
        let scans = isExact || set.count <= 8 * efRuntime
        guard var filter else {
            if !scans {
                try call.prepareToVisit(set.searchWork(ef: efRuntime))
                let start = set.index.descend(towards: query, to: 0)
                let found = set.index.search(for: query, from: start, in: 0, ef: efRuntime)
                if found.count >= wanted { return Array(found.prefix(wanted)) }
            }
            try call.prepareToVisit(set.count * set.space.work / 2)
            return set.index.scan(for: query, count: wanted)
        }
        let filterWork = filter.work
        func accepts(_ node: Int) -> Bool { set.labels.withAttributes(of: node) { filter.matches($0) } ?? false }
        let forbidsScan = !isExact && effort ?? .max < set.count
        if !scans || forbidsScan {
            // Without FILTER-EF, the search gives way to a scan when that would not take much longer.
            let stepLimit = effort ?? max(8 * efRuntime, set.count / 16)
            // The time depends on the filter's results, so the search begins on the worker.
            let quickLimit =
                call.host.mayLeaveWorker ? Call.longVisit / (set.searchWork(ef: 2) + filterWork) : .max
            let (found, isComplete) = set.index.search(
                for: query,
                count: wanted,
                ef: efRuntime,
                stepLimit: min(stepLimit, quickLimit),
                where: accepts
            )
            if !isComplete, quickLimit < stepLimit { throw .takesLong }
            if isComplete && found.count == wanted || effort != nil { return found }
        }
        try call.prepareToVisit(set.count * (set.space.work + filterWork))
        return set.index.scan(for: query, count: wanted, where: accepts)
    }

    // MARK: Replying

    /// With options, RESP3 has a map from names to scores, to attributes, or to pairs of both. RESP2 has a flat array.
    func write(_ found: ArraySlice<Neighbor>, of set: VectorSet, to reply: ReplyBuffer) {
        let detailCount = (hasScores ? 1 : 0) + (hasAttributes ? 1 : 0)
        let isMap = reply.version == 3 && detailCount > 0
        if isMap { reply.map(found.count) } else { reply.array(found.count * (1 + detailCount)) }
        for neighbor in found {
            set.labels.withName(of: neighbor.node) { reply.bulk($0) }
            if isMap, detailCount == 2 { reply.array(2) }
            if hasScores { reply.double(neighbor.score) }
            if hasAttributes { set.labels.withAttributes(of: neighbor.node) { reply.bulk($0) } ?? reply.null() }
        }
    }
}
