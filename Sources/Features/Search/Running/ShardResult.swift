// The messages of a query between nodes: the request of the entry node, and the result of a shard.
//
// Both are lists of values. Version 1.1 neither sends nor reads the elements after `statistics` and after the rows.

internal import ApusProtocol
internal import ApusScatterGather

struct ShardRequest {
    var fingerprint: UInt64
    var settings: SearchSettings
    var wantsOnlyStatistics = false
    /// Those of the cluster.
    var statistics: Statistics?
    /// Nil from an entry node of version 1.1.
    var answerLimit: AnswerLimit?
    var paging = Paging.none
}

extension ShardRequest {
    var packed: [UInt8] {
        let page: Value =
            switch paging {
            case .none: .null
            case .first: Value(true)
            case .keys(let keys): .list(keys.map(Value.text))
            }
        return Value.list([
            .text(Array("\(fingerprint)")), .list(settings.numbers.map { Value($0) }), Value(wantsOnlyStatistics),
            statistics?.packed ?? .null, answerLimit.map { .text($0.packed) } ?? .null, page,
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
        answerLimit = value[4].string.map(AnswerLimit.init(packed:))
        if case .list(let keys) = value[5] {
            paging = .keys(keys.compactMap(\.string))
        } else if value[5].isTrue {
            paging = .first
        }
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
    /// The keys of the rows that follow the first page of a cursor.
    var laterKeys: KeyList?
    /// Such a node knows no `Paging`.
    private(set) var isOfVersion11 = false
    /// The `lists` of another node, until `unpackingRows`.
    private var packedLists: [UInt8]?

    init() {}

    var packedByteCount: Int { (packedLists?.count ?? 0) + (laterKeys?.bytes.count ?? 0) }

    /// - Parameter knowsJSON: see `Value.pack`.
    func packed(knowsJSON: Bool) -> [UInt8] {
        var rows = WireWriter()
        Value.beginList(count: lists.count, in: &rows)
        for list in lists {
            Value.beginList(count: list.count, in: &rows)
            for row in list {
                Value.list([.text(row.key), .list(row.values), .list(row.fields)]).pack(
                    into: &rows,
                    knowsJSON: knowsJSON
                )
            }
        }
        return Value.list([
            Value(total), .number(greatestScore), statistics.packed, Value(microseconds), .text(rows.bytes),
            laterKeys.map { .text($0.bytes) } ?? .null,
        ]).packed
    }

    init(packed bytes: Bytes) throws {
        let value = try Value(packed: bytes)
        total = value[0].integer
        greatestScore = value[1].number ?? 0
        statistics = Statistics(packed: value[2])
        microseconds = value[3].integer
        packedLists = value[4].string
        laterKeys = try value[5].string.map(KeyList.init(packed:))
        isOfVersion11 = value[5] == .missing
    }

    func unpackingRows(_ budget: Budget) throws -> ShardResult {
        guard let packedLists else { return self }
        try budget.spend(2 * packedLists.count)
        try budget.hold(laterKeys?.bytes.count ?? 0)
        func row(_ reader: inout WireReader) throws -> Row {
            let value = try Value(from: &reader)
            let row = Row(key: value[0].string ?? [], values: value[1].elements, fields: value[2].elements)
            try budget.hold(row.byteCount)
            return row
        }
        var part = self
        part.lists = try packedLists.withBytes { bytes in
            try WireReader.readingIndex(bytes) { reader in
                try (0..<Value.listCount(&reader)).map { _ in
                    try (0..<Value.listCount(&reader)).map { _ in try row(&reader) }
                }
            }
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
