// The directives for filters and time series that a command creates without options. They have the names of Redis 8.

internal import ApusProtocol

public struct TypeDefaults: Equatable, Sendable {
    public var bloomErrorRate = 0.01
    public var bloomCapacity = 100
    public var bloomExpansion = 2
    public var cuckooCapacity = 1024
    public var cuckooBucketSize = 2
    public var cuckooIterationLimit = 20
    public var cuckooExpansion = 1
    public var cuckooLayerLimit = 32
    public var seriesChunkByteCount = 4096
    public var seriesRetention = 0
    public var seriesDuplicatePolicy = "block"
    public var seriesEncoding = "compressed"
    public var seriesIgnoredTime = 0
    public var seriesIgnoredValue = 0.0

    public init() {}
}

extension Directive {
    static let typeDefaults: [Directive] = [
        Directive("bf-error-rate", \.typeDefaults.bloomErrorRate, .number("above 0 and below 1") { $0 > 0 && $0 < 1 })
            .meaning("The share of false answers of a Bloom filter."),
        Directive("bf-initial-size", \.typeDefaults.bloomCapacity, .integer(1...1 << 30))
            .meaning("The items for which the first layer of a Bloom filter has room."),
        Directive("bf-expansion-factor", \.typeDefaults.bloomExpansion, .integer(0...32_768))
            .meaning("How many times larger each further layer is; 0 for a filter that does not grow."),
        Directive("cf-initial-size", \.typeDefaults.cuckooCapacity, .integer(2...1 << 30))
            .meaning("The slots in the first layer of a cuckoo filter."),
        Directive("cf-bucket-size", \.typeDefaults.cuckooBucketSize, .integer(1...255))
            .meaning("The slots of a bucket. More fill a filter better, and give more false answers."),
        Directive("cf-max-iterations", \.typeDefaults.cuckooIterationLimit, .integer(1...65_535))
            .meaning("The items that an insertion moves before it adds a layer."),
        Directive("cf-expansion-factor", \.typeDefaults.cuckooExpansion, .integer(0...32_768))
            .meaning("How many times larger each further layer is; 0 for a filter that does not grow."),
        Directive("cf-max-expansions", \.typeDefaults.cuckooLayerLimit, .integer(1...65_536))
            .meaning("The most layers of any cuckoo filter."),
        Directive("ts-chunk-size-bytes", \.typeDefaults.seriesChunkByteCount, .integer(48...1 << 20) { $0 / 8 * 8 })
            .meaning("The size of the blocks in which a time series keeps its samples."),
        Directive("ts-retention-policy", \.typeDefaults.seriesRetention, .time(in: .milliseconds, 0...Int.max))
            .meaning("The milliseconds before its last sample for which a series keeps samples; 0 for ever."),
        Directive(
            "ts-duplicate-policy",
            \.typeDefaults.seriesDuplicatePolicy,
            .word("block", "first", "last", "min", "max", "sum")
        )
        .meaning("The treatment of a sample whose time exists: block, first, last, min, max or sum."),
        Directive("ts-encoding", \.typeDefaults.seriesEncoding, .word("compressed", "uncompressed"))
            .meaning("Whether the samples of a series are compressed or uncompressed."),
        Directive("ts-ignore-max-time-diff", \.typeDefaults.seriesIgnoredTime, .time(in: .milliseconds, 0...Int.max))
            .meaning(
                "With the policy `last`, a sample is ignored if it is at most so many milliseconds after the last one."
            ),
        Directive("ts-ignore-max-val-diff", \.typeDefaults.seriesIgnoredValue, .number("0 or more") { $0 >= 0 })
            .meaning("The greatest difference between the values of an ignored sample and of the last one."),
    ]
}

extension Kind where Value == Double {
    fileprivate static func number(_ range: String, where isValid: @escaping @Sendable (Double) -> Bool) -> Kind {
        Kind(
            { text throws(Refusal) in
                guard let number = text.withBytes({ parseDouble($0) }), isValid(number) else {
                    throw Refusal("argument must be a number that is \(range)")
                }
                return number
            },
            show: { withDoubleText($0, \.array) }
        )
        .accepting(range)
    }
}
