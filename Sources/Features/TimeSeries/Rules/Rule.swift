// A compaction rule: it writes a value for each closed bucket of a series into another series.
//
// The open bucket is tallied as samples arrive, because they may leave the series before the bucket closes.

struct Rule {
    /// The samples that replace those of some times in the destination.
    typealias Change = (times: ClosedRange<Int>, samples: [Sample])

    /// The `name` of the other series.
    let destination: [UInt8]
    let function: AggregateFunction
    let buckets: Buckets
    /// Nil unless it has a value.
    var open: Accumulator?

    var openSample: Sample? { open.map { Sample(time: max(0, $0.start), value: $0.value(of: function)) } }

    /// Takes the latest sample of the source. Returns the bucket that it has closed.
    mutating func add(_ sample: Sample) -> Change? {
        let counts = function.counts(sample.value)
        var (change, last) = (Change?.none, Sample?.none)
        if let accumulator = open, sample.time > buckets.lastTime(of: accumulator.start),
            counts || function != .weightedAverage
        {
            let (time, next) = (max(0, accumulator.start), (sample, buckets.end(of: accumulator.start)))
            change = (time...time, [Sample(time: time, value: accumulator.value(of: function, next: next))])
            open = nil
            last = accumulator.last
        }
        if counts, open == nil {
            open = Accumulator(start: buckets.start(of: sample.time), from: 0, after: last, origin: 0)
        }
        if counts { open?.add(sample) }
        return change
    }

    /// Takes a sample that is not the latest, or that has replaced a value. The series has it already.
    mutating func amend(by sample: Sample, replacing old: Double?, in series: Series) -> Change? {
        let (start, samples) = (buckets.start(of: sample.time), series.samples)
        // Without its older samples, a bucket cannot be computed again.
        let isWhole = max(0, start) >= min(series.oldestTime, samples.chunks.first?.first.time ?? 0)
        if let accumulator = open, accumulator.start == start,
            let amended = amended(accumulator, sample, old, samples, isWhole: isWhole)
        {
            open = amended
            return nil
        }
        return isWhole ? correct(sample.time...sample.time, in: samples) : nil
    }

    /// Changes the open accumulator by the difference. Returns nil if only its samples can tell the result.
    private func amended(_ open: Accumulator, _ sample: Sample, _ old: Double?, _ samples: Samples, isWhole: Bool)
        -> Accumulator?
    {
        guard sample.value.isFinite, old?.isFinite != false else { return nil }
        var accumulator = open
        let (value, former) = (sample.value, old ?? 0)
        accumulator.count += old == nil ? 1 : 0
        accumulator.sum += value - former
        accumulator.offsetSum += value - former
        accumulator.squareSum += value * value - former * former
        accumulator.least = min(accumulator.least, value)
        accumulator.greatest = max(accumulator.greatest, value)
        switch function {
        case .min where old == open.least && value > former, .max where old == open.greatest && value < former,
            .range where old == open.least && value > former || old == open.greatest && value < former:
            return isWhole ? nil : accumulator
        case .first:
            return isWhole
                && samples.find(in: max(0, accumulator.start)...sample.time, where: { !$0.value.isNaN }) == sample
                ? nil : accumulator
        case .last: accumulator.last = samples.find(in: 0...Int.max, isLast: true) { !$0.value.isNaN }
        case .weightedAverage:
            guard let before = samples.number(before: sample.time), before.time >= accumulator.start else { return nil }
            let after = samples.number(after: sample.time)
            func area(through point: Sample) -> Double {
                Accumulator.area(before, point) + (after.map { Accumulator.area(point, $0) } ?? 0)
            }
            accumulator.area +=
                area(through: sample)
                - (old.map { area(through: Sample(time: sample.time, value: $0)) } ?? after.map {
                    Accumulator.area(before, $0)
                } ?? 0)
            if after == nil { accumulator.last = sample }
        default: break
        }
        return accumulator
    }

    /// Computes the buckets again whose samples have changed.
    mutating func correct(_ changed: ClosedRange<Int>, in samples: Samples) -> Change {
        // NaN does not close a bucket of weighted averages.
        let last = samples.find(in: 0...Int.max, isLast: true) { [function] in
            function != .weightedAverage || !$0.value.isNaN
        }
        var (from, to) = (min(changed.lowerBound, last?.time ?? .max), changed.upperBound)
        let needsNeighbours = function == .weightedAverage
        if needsNeighbours {
            from = samples.number(before: from)?.time ?? from
            to = samples.number(after: to)?.time ?? to
        }
        let times = max(0, buckets.start(of: from))...buckets.lastTime(of: buckets.start(of: to))
        guard let latest = last.map({ buckets.start(of: $0.time) }) else {
            open = nil
            return (times, [])
        }
        // The samples of these buckets pass through a new rule, as they would have in their order.
        var (fresh, closed) = (Rule(destination: destination, function: function, buckets: buckets), [Sample]())
        let (before, after) =
            needsNeighbours
            ? (samples.number(before: times.lowerBound), samples.number(after: times.upperBound)) : (nil, nil)
        if let before { _ = fresh.add(before) }
        samples.forEach(in: times) { sample in
            if let change = fresh.add(sample) { closed += change.samples }
            return true
        }
        if times.upperBound >= latest {
            open = fresh.open
        } else {
            closed += after.flatMap { fresh.add($0)?.samples } ?? fresh.openSample.map { [$0] } ?? []
        }
        return (times, closed.filter { times.contains($0.time) })
    }
}
