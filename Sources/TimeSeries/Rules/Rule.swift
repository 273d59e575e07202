// A compaction rule: it writes a value for each closed bucket of a series into another series.
//
// The open bucket is tallied as samples arrive, because they may leave the series before the bucket closes.

struct Rule {
    /// The samples that replace those of some times in the destination.
    typealias Change = (times: ClosedRange<Int>, samples: [Sample])

    /// The `name` of the other series.
    let destination: [UInt8]
    let function: Function
    let buckets: Buckets
    /// Nil unless it has a value.
    var open: Tally?

    var openSample: Sample? { open.map { Sample(time: max(0, $0.start), value: $0.value(of: function)) } }

    /// Takes the latest sample of the source. Returns the bucket that it has closed.
    mutating func add(_ sample: Sample) -> Change? {
        let counts = function.counts(sample.value)
        var (change, last) = (Change?.none, Sample?.none)
        if let tally = open, sample.time > buckets.lastTime(of: tally.start), counts || function != .weightedAverage {
            let (time, next) = (max(0, tally.start), (sample, buckets.end(of: tally.start)))
            change = (time...time, [Sample(time: time, value: tally.value(of: function, next: next))])
            (open, last) = (nil, tally.last)
        }
        if counts, open == nil { open = Tally(start: buckets.start(of: sample.time), from: 0, after: last) }
        if counts { open?.add(sample) }
        return change
    }

    /// Computes the buckets again whose samples have changed.
    mutating func correct(_ changed: ClosedRange<Int>, in samples: Samples) -> Change {
        var (from, to) = (min(changed.lowerBound, samples.last?.time ?? .max), changed.upperBound)
        let needsNeighbours = function == .weightedAverage
        if needsNeighbours {
            (from, to) = (samples.number(before: from)?.time ?? from, samples.number(after: to)?.time ?? to)
        }
        let times = max(0, buckets.start(of: from))...buckets.lastTime(of: buckets.start(of: to))
        guard let latest = samples.last.map({ buckets.start(of: $0.time) }) else {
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
