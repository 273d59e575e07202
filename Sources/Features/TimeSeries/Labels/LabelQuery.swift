// The request of TS.QUERYINDEX, TS.MGET, TS.MRANGE or TS.MREVRANGE, and its reply.

internal import ApusCommands
internal import ApusProtocol

/// The parts of one series that a query needs.
struct SeriesResult {
    let key: [UInt8]
    let labels: [Label]
    let rows: Rows
}

struct LabelQuery {
    enum Kind { case keys, lastSamples, ranges, reversedRanges }

    private static let keywords: [StaticString] = [
        "LATEST", "FILTER_BY_TS", "FILTER_BY_VALUE", "WITHLABELS", "SELECTED_LABELS", "COUNT", "ALIGN", "AGGREGATION",
        "BUCKETTIMESTAMP", "EMPTY", "FILTER", "GROUPBY",
    ]

    let kind: Kind
    private(set) var matchers: [Matcher] = []
    private(set) var range = RangeQuery(times: nil, isReversed: false)
    private var showsAllLabels = false
    private var selectedLabels: [[UInt8]] = []
    private var grouping: (label: [UInt8], function: AggregateFunction)?

    /// - Parameter end: the number of arguments that the client has sent.
    init(_ kind: Kind, _ call: Call, end: Int) throws(CommandError) {
        self.kind = kind
        var options = OptionReader(call, from: 1, to: end)
        var parser =
            kind == .ranges || kind == .reversedRanges ? try RangeParser(&options, isReversed: kind != .ranges) : nil
        while !options.isAtEnd {
            if kind == .keys || options.take("FILTER") {
                repeat {
                    matchers.append(try Matcher(try options.word(orThrow: .wrongArity).array))
                } while kind == .keys ? !options.isAtEnd : Self.continues(options)
            } else if options.take("WITHLABELS") {
                showsAllLabels = true
            } else if options.take("SELECTED_LABELS") {
                while Self.continues(options) { selectedLabels.append(try options.word(orThrow: .wrongArity).array) }
                guard !selectedLabels.isEmpty else {
                    throw .text("ERR TSDB: SELECT_LABELS should have at least 1 parameter")
                }
            } else if parser != nil, options.take("GROUPBY") {
                grouping = try Self.grouping(&options)
            } else if parser == nil, options.take("LATEST") {
                range.showsOpenBucket = true
            } else if try parser?.take(&options) != true {
                throw matchers.isEmpty ? .text("ERR TSDB: missing FILTER argument") : .syntax
            }
        }
        range = try parser?.finish() ?? range
        guard !showsAllLabels || selectedLabels.isEmpty else {
            throw .text("ERR TSDB: cannot accept WITHLABELS and SELECT_LABELS together")
        }
        guard matchers.contains(where: { $0.required != nil }) else {
            throw .text("ERR TSDB: please provide at least one matcher")
        }
        guard grouping == nil || range.aggregation?.functions.count ?? 1 == 1 else {
            throw .text("ERR TSDB: GROUPBY is not allowed when multiple aggregators are specified")
        }
    }

    private static func continues(_ options: OptionReader) -> Bool {
        options.next.map { word in !keywords.contains { word.isWord($0) } } ?? false
    }

    private static func grouping(_ options: inout OptionReader) throws(CommandError) -> ([UInt8], AggregateFunction) {
        let label = try options.word(orThrow: .wrongArity).array
        guard options.take("REDUCE") else { throw .wrongArity }
        guard let function = AggregateFunction(name: try options.word(orThrow: .wrongArity)),
            ![.first, .last, .weightedAverage].contains(function)
        else { throw .text("ERR TSDB: Invalid reducer type") }
        return (label, function)
    }

    /// - Parameter open: the open bucket of the rule that writes the series, if the query asks for it.
    func result(_ key: [UInt8], _ series: Series, open: Sample?, _ reservation: QueryMemory.Reservation)
        throws(CommandError) -> SeriesResult
    {
        var rows = Rows()
        switch kind {
        case .keys: break
        case .lastSamples: if let sample = open ?? series.samples.last { rows.append(sample) }
        case .ranges, .reversedRanges: rows = try range.rows(of: series, open: open, reservation)
        }
        let needsLabels = showsAllLabels || !selectedLabels.isEmpty || grouping != nil
        let result = SeriesResult(key: key, labels: needsLabels ? series.labels : [], rows: rows)
        try reservation.grow(by: byteCount(ofNamesIn: result))
        return result
    }

    /// The memory of the key and the labels of a result, with that in the reply.
    func byteCount(ofNamesIn result: SeriesResult) -> Int {
        let selected = selectedLabels.reduce(0) { $0 + 16 + $1.count }
        return result.labels.reduce(128 + 2 * result.key.count + selected) { $0 + 16 + $1.name.count + $1.value.count }
    }

    // MARK: Replying

    func write(_ unsorted: [SeriesResult], to reply: ReplyBuffer, _ reservation: QueryMemory.Reservation) throws {
        let results = unsorted.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        if let grouping { return try write(results, by: grouping.label, grouping.function, to: reply, reservation) }
        if kind == .keys {
            reply.set(results.count)
            return results.forEach { reply.bulk($0.key) }
        }
        Self.begin(results.count, reply)
        for result in results {
            Self.begin(result.key, partCount: kind == .lastSamples ? 2 : 3, reply)
            reply.labels(shown(result.labels))
            guard kind != .lastSamples else {
                if result.rows.times.isEmpty { reply.array(0) } else { reply.row(0, of: result.rows) }
                continue
            }
            Self.writeList("aggregators", range.aggregation?.functions.map { Array($0.name.utf8) } ?? [], to: reply)
            reply.rows(result.rows)
        }
    }

    private func write(
        _ results: [SeriesResult],
        by name: [UInt8],
        _ function: AggregateFunction,
        to reply: ReplyBuffer,
        _ reservation: QueryMemory.Reservation
    ) throws {
        var groups: [[UInt8]: [SeriesResult]] = [:]
        for result in results {
            if let label = result.labels.first(where: { $0.name == name }) {
                groups[label.value, default: []].append(result)
            }
        }
        let sorted = groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        let reduced = try sorted.map { try reduce($0.value, by: function, reservation) }
        Self.begin(groups.count, reply)
        for ((value, members), rows) in zip(sorted, reduced) {
            let (reducer, keys) = (Array(function.name.utf8), members.map(\.key))
            var labels = [Label(name: name, value: value)]
            if reply.version == 2 {
                labels.append(Label(name: Array("__reducer__".utf8), value: reducer))
                labels.append(Label(name: Array("__source__".utf8), value: Array(keys.joined(separator: ",".utf8))))
            }
            Self.begin(name + "=".utf8 + value, partCount: 4, reply)
            reply.labels(shown(labels))
            Self.writeList("reducers", [reducer], to: reply)
            Self.writeList("sources", keys, to: reply)
            reply.rows(rows)
        }
    }

    private func reduce(
        _ members: [SeriesResult],
        by function: AggregateFunction,
        _ reservation: QueryMemory.Reservation
    ) throws -> Rows {
        var (accumulators, rows, memory) = ([Int: Accumulator](), Rows(), RowMemory(reservation))
        let before = reservation.byteCount
        defer { reservation.shrink(by: reservation.byteCount - before) }
        for member in members {
            for (time, value) in zip(member.rows.times, member.rows.values) {
                accumulators[time, default: Accumulator(start: time, from: time, after: nil)].add(
                    Sample(time: time, value: value)
                )
                // The table has free places, and is copied to be sorted.
                guard memory.covers(3 * accumulators.count * MemoryLayout<Accumulator>.stride) else {
                    throw QueryMemory.refusal
                }
            }
        }
        for (time, accumulator) in accumulators.sorted(by: { range.isReversed ? $0.key > $1.key : $0.key < $1.key })
            .prefix(
                range.limit
            )
        {
            let isNaN = function == .sum && accumulator.count == 0
            rows.append(Sample(time: time, value: isNaN ? .nan : accumulator.value(of: function)))
        }
        return rows
    }

    private func shown(_ labels: [Label]) -> [(name: [UInt8], value: [UInt8]?)] {
        showsAllLabels
            ? labels.map { ($0.name, $0.value) }
            : selectedLabels.map { name in (name, labels.first { $0.name == name }?.value) }
    }

    private static func begin(_ count: Int, _ reply: ReplyBuffer) {
        if reply.version == 3 { reply.map(count) } else { reply.array(count) }
    }

    /// - Parameter partCount: the elements after the key in RESP3. RESP2 has only the labels and the samples.
    private static func begin(_ key: [UInt8], partCount: Int, _ reply: ReplyBuffer) {
        if reply.version == 2 { reply.array(3) }
        reply.bulk(key)
        if reply.version == 3 { reply.array(partCount) }
    }

    private static func writeList(_ name: StaticString, _ words: [[UInt8]], to reply: ReplyBuffer) {
        guard reply.version == 3 else { return }
        reply.map(1)
        reply.bulk(name)
        reply.array(words.count)
        for word in words { reply.bulk(word) }
    }
}
