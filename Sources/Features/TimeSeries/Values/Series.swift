// The value of a time series: samples, the settings for new ones, labels, and the links of compaction rules.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

struct Label: Hashable {
    let name: [UInt8]
    let value: [UInt8]
}

/// The treatment of a sample whose time exists. The raw values are those in RDB files.
enum DuplicatePolicy: Int, CaseIterable {
    case block = 1
    case last, first, min, max, sum

    var name: String { ["block", "last", "first", "min", "max", "sum"][rawValue - 1] }

    fileprivate func value(replacing old: Double, by new: Double) throws(CommandError) -> Double {
        switch self {
        case .block:
            throw .text("ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode")
        case .first: old.isNaN ? new : old
        case .last: new.isNaN ? old : new
        case _ where old.isNaN != new.isNaN:
            throw .text("ERR TSDB: Error at upsert, NaN cannot be combined with a number")
        case .min: Swift.min(old, new)
        case .max: Swift.max(old, new)
        case .sum: old + new
        }
    }
}

struct Series {
    /// The result of examining a new sample.
    enum SampleVerdict {
        case latest(Sample)
        /// It is not the latest, or replaces a value.
        case late(Sample, replacing: Double?)
        /// The series stays as it is. The reply is this time.
        case ignored(Int)
    }

    static let chunkByteCounts = 48...1 << 20

    /// The key under which the other series of its rules know it. RENAME does not change it.
    var name: [UInt8]
    private(set) var samples: Samples
    /// In milliseconds before the last sample; 0 for ever.
    var retention = 0
    /// Nil if the series follows `ts-duplicate-policy`, as those of Redis Stack 7 do.
    var policy: DuplicatePolicy? = .block
    /// With the policy `last`, a sample is ignored if it is no farther than this from the last one.
    var tolerance = (time: 0, value: 0.0)
    private(set) var labels: [Label] = []
    private var labelByteCount = 0
    /// The `name` of the series whose rule writes this one.
    var source: [UInt8]?
    var rules: [Rule] = []
    /// A random number that a source shares with its destinations, because other series may have had the same names.
    var family: UInt32 = 0

    init(name: [UInt8], _ samples: Samples) {
        self.name = name
        self.samples = samples
    }

    var hasCompanions: Bool { source != nil || !rules.isEmpty }

    var chunkByteCount: Int {
        get { samples.chunkByteCount }
        set { samples.chunkByteCount = newValue }
    }

    /// Older samples do not count, although their chunk may still exist.
    var oldestTime: Int { retention == 0 ? 0 : max(0, (samples.last?.time ?? 0) - retention) }

    subscript(label name: [UInt8]) -> [UInt8]? { labels.first { $0.name == name }?.value }

    mutating func setLabels(_ new: [Label]) {
        labels = new
        labelByteCount = new.reduce(new.usedBytes) { $0 + $1.name.usedBytes + $1.value.usedBytes }
    }

    /// - Parameter given: the policy of the command.
    @inline(__always)
    func examine(_ sample: Sample, _ given: DuplicatePolicy?) throws(CommandError) -> SampleVerdict {
        guard let last = samples.last else { return .latest(sample) }
        if given ?? policy == .last, source == nil, sample.time >= last.time, sample.time - last.time <= tolerance.time,
            (sample.value - last.value).magnitude <= tolerance.value
        {
            return .ignored(last.time)
        }
        return sample.time > last.time ? .latest(sample) : try examineLate(sample, given ?? policy ?? .block)
    }

    @inline(never)
    private func examineLate(_ sample: Sample, _ policy: DuplicatePolicy) throws(CommandError) -> SampleVerdict {
        guard sample.time >= oldestTime else { throw .text("ERR TSDB: Timestamp is older than retention") }
        guard let old = samples.find(in: sample.time...sample.time) else { return .late(sample, replacing: nil) }
        let value = try policy.value(replacing: old.value, by: sample.value)
        return value.bitPattern == old.value.bitPattern
            ? .ignored(sample.time) : .late(Sample(time: sample.time, value: value), replacing: old.value)
    }

    @inline(__always)
    mutating func append(_ sample: Sample) {
        samples.append(sample)
        if retention > 0 { samples.trim(before: oldestTime) }
    }

    mutating func replace(_ times: ClosedRange<Int>, by new: [Sample]) {
        samples.replace(times, by: new.filter { [oldestTime] in $0.time >= oldestTime })
        samples.trim(before: oldestTime)
    }
}

extension Series: BoxedValue {
    static let kind = ValueKind(name: "TSDB-TYPE", encodingName: "raw", digestNumber: 5)

    /// A series is never removed for being empty.
    var count: Int { max(1, samples.count) }
    var usedBytes: Int { samples.usedBytes + name.usedBytes + labelByteCount + 2 * rules.usedBytes }

    mutating func freeSlice(budget: inout Int) -> Bool { samples.freeSlice(budget: &budget) }

    func digest(into digest: inout some ValueDigest) {
        func add(_ numbers: Int...) { for number in numbers { withIntegerText(Int64(number)) { digest.append($0) } } }
        func add(_ sample: Sample) { add(sample.time, Int(truncatingIfNeeded: sample.value.bitPattern)) }
        add(retention, policy?.rawValue ?? 0, chunkByteCount)
        add(Sample(time: tolerance.time, value: tolerance.value))
        for rule in rules {
            add(rule.function.rawValue, rule.buckets.duration, rule.buckets.alignment)
            if let sample = rule.openSample { add(sample) }
        }
        for chunk in samples.chunks { chunk.samples.forEach(add) }
        for text in labels.flatMap({ [$0.name, $0.value] }) + rules.map(\.destination) + [source ?? []] {
            text.withBytes { digest.append($0) }
        }
    }

    func checkInvariants() { samples.checkInvariants() }
}
