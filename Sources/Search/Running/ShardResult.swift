// The messages of a query between nodes: the request of the entry node, and the result of a shard.

internal import ApusProtocol
internal import ApusScatterGather

struct ShardRequest {
    var fingerprint: UInt64
    var settings: SearchSettings
    var wantsOnlyStatistics = false
    /// Those of the cluster.
    var statistics: Statistics?
}

extension ShardRequest {
    var packed: [UInt8] {
        Value.list([
            .text(Array("\(fingerprint)")), .list(settings.numbers.map { Value($0) }), Value(wantsOnlyStatistics),
            statistics?.packed ?? .null,
        ]).packed
    }

    init(packed bytes: [UInt8]) throws {
        let value = try bytes.withBytes(Value.init(packed:))
        guard let fingerprint = UInt64(value[0].string?.shown ?? "") else { throw SearchError.malformedIndex }
        self.init(fingerprint: fingerprint, settings: SearchSettings(), wantsOnlyStatistics: value[2].isTrue)
        settings.numbers = try SearchSettings.ranges.enumerated().map { place, range in
            guard range.contains(value[1][place].integer) else { throw SearchError.malformedIndex }
            return value[1][place].integer
        }
        statistics = value[3].isAbsent ? nil : Statistics(packed: value[3])
    }
}

struct ShardResult {
    /// The number of matching documents.
    var total = 0
    /// The rows of each subquery.
    var lists: [[Row]] = []
    var greatestScore = 0.0
    var statistics = Statistics()
    var microseconds = 0
    /// The `lists` of another node, until `unpackRows`.
    private var packedLists: [UInt8]?

    init() {}

    var packed: [UInt8] {
        let rows = lists.map { Value.list($0.map { .list([.text($0.key), .list($0.values), .list($0.fields)]) }) }
        return Value.list([
            Value(total), .number(greatestScore), statistics.packed, Value(microseconds),
            .text(Value.list(rows).packed),
        ]).packed
    }

    init(packed bytes: Bytes) throws {
        let value = try Value(packed: bytes)
        total = value[0].integer
        greatestScore = value[1].number ?? 0
        statistics = Statistics(packed: value[2])
        microseconds = value[3].integer
        packedLists = value[4].string
    }

    func unpackingRows(_ budget: Budget) throws -> ShardResult {
        guard let packedLists else { return self }
        try budget.spend(2 * packedLists.count)
        var part = self
        part.lists = try packedLists.withBytes(Value.init(packed:)).elements.map { list in
            list.elements.map { Row(key: $0[0].string ?? [], values: $0[1].elements, fields: $0[2].elements) }
        }
        return part
    }
}

extension Statistics {
    fileprivate var packed: Value {
        .list([
            Value(documentCount), Value(totalLength),
            .list(frequencies.map { .list([.text($0.key), Value($0.value)]) }),
        ])
    }

    fileprivate init(packed value: Value) {
        let pairs = value[2].elements.map { ($0[0].string ?? [], $0[1].integer) }
        self.init(documentCount: value[0].integer, totalLength: value[1].integer, frequencies: Dictionary(pairs) { $1 })
    }
}
