// The samples of a series between two times, filtered and aggregated, and the options that ask for them.

internal import ApusCommands
internal import ApusProtocol

struct RangeQuery {
    /// Nil if there are none.
    let times: ClosedRange<Int>?
    let isReversed: Bool
    var showsOpenBucket = false
    var chosenTimes: Set<Int>?
    var values: (least: Double, greatest: Double)?
    var limit = Int.max
    var aggregation: Aggregation?

    func work(for series: Series) -> Int {
        guard let times else { return 0 }
        let isShort = aggregation == nil && chosenTimes == nil && values == nil
        let emptyCount = aggregation?.showsEmpty == true ? emptyWork(for: series, in: times) : 0
        // Samples that give no row of their own cost much less.
        return min(series.samples.work(for: times) / (aggregation == nil ? 1 : 4), isShort ? limit : .max) + emptyCount
    }

    private func emptyWork(for series: Series, in times: ClosedRange<Int>) -> Int {
        let (first, last) = (series.samples.chunks.first?.first.time ?? 0, series.samples.last?.time ?? 0)
        let span = min(last, times.upperBound) - max(first, times.lowerBound)
        return min(max(0, span) / (aggregation?.buckets.duration ?? 1), 1 << 20)
    }

    /// - Parameters:
    ///   - open: a further sample, which counts if it is the latest.
    ///   - reservation: grows by the memory of the rows and of their reply.
    func rows(of series: Series, open: Sample?, _ reservation: QueryMemory.Reservation) throws(CommandError) -> Rows {
        guard let wanted = times, wanted.upperBound >= series.oldestTime else { return Rows() }
        let times = max(wanted.lowerBound, series.oldestTime)...wanted.upperBound
        var samples = series.samples
        if let open, open.time > samples.last?.time ?? -1 { samples.append(open) }
        guard let aggregation else {
            var (rows, memory) = (Rows(), RowMemory(reservation))
            @inline(__always)
            func add(_ sample: Sample) -> Bool {
                if keeps(sample) { rows.append(sample) }
                return memory.covers(rows.byteCount) && rows.times.count < limit
            }
            if isReversed { samples.forEachReversed(in: times, add) } else { samples.forEach(in: times, add) }
            guard !memory.isExhausted else { throw QueryMemory.refusal }
            return rows
        }
        let needsNeighbours = aggregation.functions.contains(.weightedAverage)
        let before = needsNeighbours ? samples.number(before: times.lowerBound) : nil
        var aggregator = Aggregator(
            aggregation,
            in: times,
            after: before?.time ?? 0 < series.oldestTime ? nil : before,
            rowLimit: isReversed ? .max : limit,
            RowMemory(reservation)
        )
        samples.forEach(in: times) { !keeps($0) || aggregator.add($0) }
        let rows = try aggregator.finish(next: needsNeighbours ? samples.number(after: times.upperBound) : nil)
        return isReversed ? rows.reversed(limit: limit) : rows
    }

    @inline(__always)
    private func keeps(_ sample: Sample) -> Bool {
        if let values, !(sample.value >= values.least && sample.value <= values.greatest) { return false }
        return chosenTimes?.contains(sample.time) ?? true
    }
}

struct RangeParser {
    static let syntax =
        "<from> <to> [LATEST] [FILTER_BY_TS <time:integer>...] [values{FILTER_BY_VALUE <min:double> <max:double>}] "
        + "[COUNT <count:integer>] [ALIGN <align>] [aggregation{AGGREGATION <functions> <duration:integer>}] "
        + "[BUCKETTIMESTAMP <place>] [EMPTY]"

    private static let functionLimit = 16

    private var query: RangeQuery
    /// Nil for `-` and `+`.
    private let bounds: (from: Int?, to: Int?)
    private var alignment: Int?
    /// The place of a bucket's time in it, in halves.
    private var halfCount: Int?
    private var showsEmpty = false

    init(_ options: inout OptionReader, isReversed: Bool) throws(CommandError) {
        bounds = (
            options.take("-")
                ? nil : try options.integer(in: 0...Int64.max, orThrow: .text("ERR TSDB: wrong fromTimestamp")),
            options.take("+")
                ? nil : try options.integer(in: 0...Int64.max, orThrow: .text("ERR TSDB: wrong toTimestamp"))
        )
        let (from, to) = (bounds.from ?? 0, bounds.to ?? .max)
        query = RangeQuery(times: from <= to ? from...to : nil, isReversed: isReversed)
    }

    /// Reads one option. Returns false if the next word is none of these.
    mutating func take(_ options: inout OptionReader) throws(CommandError) -> Bool {
        if options.take("LATEST") {
            query.showsOpenBucket = true
        } else if options.take("FILTER_BY_TS") {
            var times: Set<Int> = []
            repeat {
                times.insert(
                    try options.integer(
                        in: 0...Int64.max,
                        orThrow: .text("ERR TSDB: FILTER_BY_TS one or more arguments are missing")
                    )
                )
            } while options.next.flatMap(parseInteger) != nil
            query.chosenTimes = times
        } else if options.take("FILTER_BY_VALUE") {
            let error = CommandError.text("ERR TSDB: FILTER_BY_VALUE needs two numbers")
            query.values = (try options.double(orThrow: error), try options.double(orThrow: error))
        } else if options.take("COUNT") {
            query.limit = try options.integer(in: 1...Int64.max, orThrow: .text("ERR TSDB: Couldn't parse COUNT"))
        } else if options.take("ALIGN") {
            alignment = try readAlignment(&options)
        } else if options.take("AGGREGATION") {
            query.aggregation = try Self.aggregation(&options)
        } else if options.take("BUCKETTIMESTAMP") {
            let names: [StaticString] = ["-", "low", "start", "~", "mid", "mid", "+", "high", "end"]
            guard let place = names.firstIndex(where: { options.take($0) }) else {
                throw .text("ERR TSDB: unknown BUCKETTIMESTAMP parameter")
            }
            halfCount = place / 3
        } else if options.take("EMPTY") {
            showsEmpty = true
        } else {
            return false
        }
        return true
    }

    private func readAlignment(_ options: inout OptionReader) throws(CommandError) -> Int {
        if options.take("start") || options.take("-") {
            guard let from = bounds.from else {
                throw .text("ERR TSDB: start alignment can only be used with explicit start timestamp")
            }
            return from
        }
        if options.take("end") || options.take("+") {
            guard let to = bounds.to else {
                throw .text("ERR TSDB: end alignment can only be used with explicit end timestamp")
            }
            return to
        }
        return try options.integer(in: 0...Int64.max, orThrow: .text("ERR TSDB: unknown ALIGN parameter"))
    }

    /// Reads the functions, with commas between them, and the duration.
    static func aggregation(_ options: inout OptionReader) throws(CommandError) -> Aggregation {
        let bad = CommandError.text("ERR TSDB: Couldn't parse AGGREGATION")
        let names = try options.word(orThrow: bad).array.split(
            separator: UInt8(ascii: ","),
            maxSplits: functionLimit,
            omittingEmptySubsequences: false
        )
        let duration = try options.integer(in: .min ... .max, orThrow: bad)
        let functions = names.compactMap { Array($0).withBytes(AggregateFunction.init(name:)) }
        guard names.count <= functionLimit else { throw .text("ERR TSDB: a query has at most 16 aggregation types") }
        guard functions.count == names.count else {
            throw .text("ERR TSDB: Unknown aggregation type")
        }
        guard duration > 0 else { throw .text("ERR TSDB: bucketDuration must be greater than zero") }
        return Aggregation(functions: functions, buckets: Buckets(duration: duration, alignment: 0))
    }

    func finish() throws(CommandError) -> RangeQuery {
        guard let given = query.aggregation else {
            guard alignment == nil, halfCount == nil, !showsEmpty else {
                throw .text("ERR TSDB: ALIGN, BUCKETTIMESTAMP and EMPTY can only be used with AGGREGATION")
            }
            return query
        }
        var query = query
        let duration = given.buckets.duration
        query.aggregation = Aggregation(
            functions: given.functions,
            buckets: Buckets(duration: duration, alignment: alignment ?? 0),
            offset: [0, duration / 2, duration][halfCount ?? 0],
            showsEmpty: showsEmpty
        )
        return query
    }
}
