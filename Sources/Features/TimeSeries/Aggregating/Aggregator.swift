// Turns ascending samples into a row for each bucket.

internal import ApusCommands

/// Times with one value for each function.
struct Rows {
    var times: [Int] = []
    var values: [Double] = []

    var width: Int { times.isEmpty ? 1 : values.count / times.count }

    /// With the unused room of the arrays, and the text of the reply.
    var byteCount: Int { 40 * (times.count + values.count) }

    @inline(__always)
    mutating func append(_ sample: Sample) {
        times.append(sample.time)
        values.append(sample.value)
    }

    /// Returns the last rows in descending order.
    func reversed(limit: Int) -> Rows {
        let order = times.indices.reversed().prefix(limit)
        return Rows(times: order.map { times[$0] }, values: order.flatMap { values[$0 * width..<($0 + 1) * width] })
    }
}

struct Aggregation {
    var functions: [AggregateFunction]
    var buckets: Buckets
    /// Is added to the start of a bucket to give its time.
    var offset = 0
    var showsEmpty = false
}

struct Aggregator {
    /// Two samples may have any number of buckets between them.
    private static let emptyLimit = 1_000_000

    private let aggregation: Aggregation
    private let times: ClosedRange<Int>
    private let rowLimit: Int
    private var rows = Rows()
    private var open: Accumulator?
    private var openLastTime = -1
    /// The closed buckets. They wait for the next number, which the weighted average needs.
    private var closed: [Accumulator] = []
    private let before: Sample?
    private var emptyCount = 0
    private var memory: RowMemory

    /// - Parameter before: the last number before `times`.
    init(
        _ aggregation: Aggregation,
        in times: ClosedRange<Int>,
        after before: Sample?,
        rowLimit: Int,
        _ memory: RowMemory
    ) {
        self.memory = memory
        self.aggregation = aggregation
        self.times = times
        self.before = before
        self.rowLimit = rowLimit
    }

    /// Returns whether it needs further samples.
    @inline(__always)
    mutating func add(_ sample: Sample) -> Bool {
        if sample.time > openLastTime { openBucket(of: sample.time) }
        if !closed.isEmpty, !sample.value.isNaN { writeClosed(next: sample) }
        open?.add(sample)
        return rows.times.count < rowLimit && emptyCount <= Self.emptyLimit && !memory.isExhausted
    }

    @inline(never)
    private mutating func openBucket(of time: Int) {
        let (buckets, last) = (aggregation.buckets, open?.last ?? before)
        let start = buckets.start(of: time)
        if let open {
            closed.append(open)
            var gap = buckets.end(of: open.start)
            while aggregation.showsEmpty, gap < start, rows.times.count + closed.count < rowLimit,
                emptyCount <= Self.emptyLimit, memory.covers(byteCount)
            {
                closed.append(Accumulator(start: gap, from: gap, after: last))
                gap = buckets.end(of: gap)
                emptyCount += 1
            }
        }
        _ = memory.covers(byteCount)
        open = Accumulator(start: start, from: times.lowerBound, after: last)
        openLastTime = buckets.lastTime(of: start)
    }

    private var byteCount: Int {
        rows.byteCount + closed.count * (2 * MemoryLayout<Accumulator>.stride + 40 * aggregation.functions.count)
    }

    @inline(never)
    private mutating func writeClosed(next: Sample?) {
        for accumulator in closed where rows.times.count < rowLimit {
            guard aggregation.showsEmpty || aggregation.functions.contains(where: accumulator.hasValue) else {
                continue
            }
            let (start, end) = (
                max(0, accumulator.start), min(aggregation.buckets.end(of: accumulator.start), times.upperBound)
            )
            rows.times.append(start + min(aggregation.offset, .max - start))
            for function in aggregation.functions {
                rows.values.append(accumulator.value(of: function, next: next.map { ($0, end) }))
            }
        }
        closed.removeAll(keepingCapacity: true)
    }

    /// - Parameter next: the first number after `times`.
    mutating func finish(next: Sample?) throws(CommandError) -> Rows {
        guard emptyCount <= Self.emptyLimit else { throw .text("ERR TSDB: EMPTY would add more than 1000000 buckets") }
        if let open { closed.append(open) }
        guard !memory.isExhausted else { throw QueryMemory.refusal }
        writeClosed(next: next)
        return rows
    }
}

extension Samples {
    /// The nearest number before a time.
    func number(before time: Int) -> Sample? {
        time > 0 ? find(in: 0...time - 1, isLast: true) { !$0.value.isNaN } : nil
    }
    func number(after time: Int) -> Sample? { time < .max ? find(in: time + 1...Int.max) { !$0.value.isNaN } : nil }
}
