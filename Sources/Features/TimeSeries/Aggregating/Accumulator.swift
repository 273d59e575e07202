// The functions that make one value of the samples in a bucket of time.

internal import ApusCommands
internal import ApusProtocol

/// The raw values are those in RDB files.
enum AggregateFunction: Int, CaseIterable {
    case min = 1
    case max, sum, average, count, first, last, range, deviation, sampleDeviation, variance, sampleVariance
    case weightedAverage, countNaN, countAll

    private static let names = [
        "min", "max", "sum", "avg", "count", "first", "last", "range", "std.p", "std.s", "var.p", "var.s", "twa",
        "countnan",
        "countall",
    ]

    init?(name: Bytes) { self.init(rawValue: (Self.names.firstIndex { name.isWord($0) } ?? -1) + 1) }

    var name: String { Self.names[rawValue - 1] }

    func counts(_ value: Double) -> Bool { self == .countAll || value.isNaN == (self == .countNaN) }
}

/// Divides time into equal parts, one of which begins at the alignment. The first may begin before 0.
struct Buckets {
    let duration: Int
    let alignment: Int

    func start(of time: Int) -> Int {
        let rest = (time - alignment) % duration
        return time - (rest < 0 ? rest + duration : rest)
    }

    func end(of start: Int) -> Int { start > .max - duration ? .max : start + duration }

    /// The last time of a bucket.
    func lastTime(of start: Int) -> Int { start > .max - duration ? .max : start + duration - 1 }
}

/// All that the functions need to know about the samples of one bucket.
struct Accumulator {
    let start: Int
    /// That of the samples that are not NaN. Only they count for the rest.
    var count = 0
    var nanCount = 0
    var sum = 0.0
    /// The sums of the distances from `origin`, and of their squares.
    var (offsetSum, squareSum) = (0.0, 0.0)
    private var origin: Double?
    var least = Double.greatestFiniteMagnitude
    var greatest = -Double.greatestFiniteMagnitude
    var first = Sample(time: 0, value: .nan)
    /// Without samples, it is the last one before the bucket.
    var last: Sample?
    /// The area under the lines between the samples, from `areaStart` to the last one.
    var area = 0.0
    var areaStart: Int

    /// - Parameter time: the start of the bucket, or that of a range which begins later.
    /// - Parameter origin: 0 for the sums that files have. Otherwise it is the first value, which is more exact.
    init(start: Int, from time: Int, after last: Sample?, origin: Double? = nil) {
        self.start = start
        areaStart = max(time, start)
        self.last = last
        self.origin = origin
    }

    @inline(__always)
    mutating func add(_ sample: Sample) {
        let value = sample.value
        guard !value.isNaN else { return nanCount += 1 }
        if count == 0 {
            first = sample
            least = value
            greatest = value
            origin = origin ?? value
            if last == nil { areaStart = sample.time }
            last = last.map { Self.point(at: areaStart, between: $0, sample) }
        }
        if let last { area += Self.area(last, sample) }
        let offset = value - (origin ?? 0)
        count += 1
        sum += value
        last = sample
        offsetSum += offset
        squareSum += offset * offset
        least = min(least, value)
        greatest = max(greatest, value)
    }

    func hasValue(of function: AggregateFunction) -> Bool {
        (function == .countNaN ? nanCount : function == .countAll ? count + nanCount : count) > 0
    }

    /// - Parameter next: the first sample after the bucket, and the time up to which the weighted average extends to it.
    func value(of function: AggregateFunction, next: (sample: Sample, end: Int)? = nil) -> Double {
        let number = Double(count)
        return switch function {
        case .sum: sum
        case .count: number
        case .countNaN: Double(nanCount)
        case .countAll: Double(count + nanCount)
        case .last: last?.value ?? .nan
        case .weightedAverage: weightedAverage(next: next)
        case _ where count == 0: .nan
        case .min: least
        case .max: greatest
        case .range: greatest - least
        case .first: first.value
        case .average: sum / number
        case .variance: spread / number
        case .deviation: (spread / number).squareRoot()
        case .sampleVariance: count == 1 ? 0 : spread / (number - 1)
        case .sampleDeviation: count == 1 ? 0 : (spread / (number - 1)).squareRoot()
        }
    }

    /// The sum of the squared distances from the mean.
    private var spread: Double { max(0, squareSum - offsetSum * offsetSum / Double(count)) }

    private func weightedAverage(next: (sample: Sample, end: Int)?) -> Double {
        guard let last, count > 0 || next != nil else { return .nan }
        let end = next.map { Self.point(at: $0.end, between: last, $0.sample) } ?? last
        guard count > 0 else {
            return (Self.point(at: areaStart, between: last, next?.sample ?? last).value + end.value) / 2
        }
        return end.time == areaStart ? last.value : (area + Self.area(last, end)) / Double(end.time - areaStart)
    }

    static func area(_ one: Sample, _ other: Sample) -> Double {
        (one.value + other.value) / 2 * Double(other.time - one.time)
    }

    private static func point(at time: Int, between one: Sample, _ other: Sample) -> Sample {
        Sample(
            time: time,
            value: one.value + (other.value - one.value) * Double(time - one.time) / Double(other.time - one.time)
        )
    }
}
