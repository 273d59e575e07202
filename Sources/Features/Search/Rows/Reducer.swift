// The reducers of GROUPBY. Each has a state that shards can merge, so only groups travel to the entry node.

internal import ApusCommands
internal import ApusScatterGather

struct Reducer {
    enum Kind: String {
        case count = "COUNT", sum = "SUM", minimum = "MIN", maximum = "MAX", mean = "AVG", deviation = "STDDEV"
        case distinctCount = "COUNT_DISTINCT", roughDistinctCount = "COUNT_DISTINCTISH", list = "TOLIST"
        case quantile = "QUANTILE", sample = "RANDOM_SAMPLE", first = "FIRST_VALUE"
    }

    let kind: Kind
    /// Nil for COUNT.
    private(set) var column: Int?
    /// The share of QUANTILE, or the size of RANDOM_SAMPLE.
    private var parameter = 0.0
    /// BY of FIRST_VALUE.
    private var order: (column: Int, isAscending: Bool)?

    init(_ name: [UInt8], _ arguments: OptionReader, column: ([UInt8]) throws -> Int) throws {
        guard let kind = Kind(rawValue: name.keyword) else {
            throw SearchError.unsupported("The reducer \(name.shown)")
        }
        self.kind = kind
        var words = arguments
        if kind != .count { self.column = try column(try words.word(for: kind.rawValue).withoutMark) }
        switch kind {
        case .quantile:
            parameter = try words.number(for: kind.rawValue)
            guard (0...1).contains(parameter) else { throw SearchError("Percentage must be between 0.0 and 1.0") }
            if !words.isAtEnd { _ = try words.integer(for: kind.rawValue) }  // The result is exact at any resolution.
        case .sample: parameter = Double(try words.integer(for: kind.rawValue, in: 0...1000))
        case .first where words.take("BY"):
            order = (try column(try words.word(for: "BY").withoutMark), words.take("ASC") || !words.take("DESC"))
        default: break
        }
        guard words.isAtEnd else { throw words.unknownArgument }
    }

    /// Whether `Moments` are all its state.
    var usesOnlyMoments: Bool { [.count, .sum, .minimum, .maximum, .mean, .deviation].contains(kind) }

    struct State {
        var moments = Moments()
        /// All values; for FIRST_VALUE and RANDOM_SAMPLE, pairs of a value and its rank.
        fileprivate var values: [Value] = []
        fileprivate var known: Set<Value> = []

        var packed: Value { .list([moments.packed, .list(values)]) }
    }

    /// Returns the memory that the state has gained.
    func add(_ row: Row, to state: inout State) -> Int {
        guard let column else {
            state.moments.add(0)
            return 0
        }
        let value = row[column]
        switch kind {
        case .first: return keep(.list([value, order.map { row[$0.column] } ?? .null]), in: &state)
        case _ where value.isAbsent: return 0
        case .distinctCount, .roughDistinctCount: return keep(value, in: &state)
        case .list: return value.elements.reduce(0) { $0 + keep($1, in: &state) }
        case .sample: return keep(.list([value, .number(.random(in: 0..<1))]), in: &state)
        case .quantile: return value.elements.compactMap(\.number).reduce(0) { $0 + keep(.number($1), in: &state) }
        default:
            if case .list(let elements) = value {
                for element in elements { element.number.map { state.moments.add($0) } }
            }
            value.number.map { state.moments.add($0) }
            return 0
        }
    }

    /// Adds the packed state of another shard, and returns the memory that it takes.
    func merge(_ other: Value, into state: inout State) -> Int {
        state.moments.add(Moments(packed: other[0]))
        return other[1].elements.reduce(0) { $0 + keep($1, in: &state) }
    }

    private func keep(_ value: Value, in state: inout State) -> Int {
        switch kind {
        case .first where !state.values.isEmpty:
            if value[1].order(state.values[0][1], isAscending: order?.isAscending ?? true) < 0 {
                state.values = [value]
            }
            return 0
        // The values with the least random ranks are a fair sample, also of several shards.
        case .sample where state.values.count >= 2 * Int(parameter):
            state.values = sample(state.values + [value])
            return 0
        case .distinctCount, .roughDistinctCount, .list: if !state.known.insert(value.identity).inserted { return 0 }
        default: break
        }
        state.values.append(value)
        // The array and the set have unused room.
        return 32 + value.byteCount
    }

    private func sample(_ pairs: [Value]) -> [Value] {
        Array(pairs.sorted { $0[1].order($1[1]) < 0 }.prefix(Int(parameter)))
    }

    func result(of state: State) -> Value {
        let moments = state.moments
        switch kind {
        case .count: return .number(moments.count)
        case .sum: return .number(moments.sum)
        case .minimum: return .number(moments.minimum)
        case .maximum: return .number(moments.maximum)
        case .mean: return .number(moments.sum / moments.count)
        case .deviation: return .number(moments.deviation)
        case .distinctCount, .roughDistinctCount: return Value(state.values.count)
        case .list: return .list(state.values)
        case .sample: return .list(sample(state.values).map { $0[0] })
        case .first: return state.values.first.flatMap { $0[0].isAbsent ? nil : $0[0] } ?? .null
        case .quantile:
            let sorted = state.values.sorted { $0.order($1) < 0 }
            return sorted.isEmpty
                ? .number(.nan) : sorted[max(0, Int((parameter * Double(sorted.count)).rounded(.up)) - 1)]
        }
    }
}

struct Moments {
    private(set) var count = 0.0
    private(set) var sum = 0.0
    private(set) var minimum = Double.infinity
    private(set) var maximum = -Double.infinity
    /// The first number, and the sum of the squared distances from it. Plain squares would lose the digits of large numbers.
    private var (origin, squares) = (0.0, 0.0)

    /// Creates moments of which only the count is known.
    init(count: Int = 0) { self.count = Double(count) }

    init(packed: Value) {
        func number(_ index: Int) -> Double { packed[index].number ?? 0 }
        count = number(0)
        sum = number(1)
        minimum = number(2)
        maximum = number(3)
        origin = number(4)
        squares = number(5)
    }

    var packed: Value { .list([count, sum, minimum, maximum, origin, squares].map(Value.number)) }

    /// That of a sample.
    var deviation: Double {
        let offset = sum - count * origin
        return count < 2 ? 0 : (max(0, squares - offset * offset / count) / (count - 1)).squareRoot()
    }

    @inline(__always)
    mutating func add(_ number: Double) {
        if count == 0 { origin = number }
        count += 1
        sum += number
        squares += (number - origin) * (number - origin)
        minimum = min(minimum, number)
        maximum = max(maximum, number)
    }

    mutating func add(_ other: Moments) {
        guard other.count > 0 else { return }
        if count == 0 { origin = other.origin }
        let shift = other.origin - origin
        squares += other.squares + 2 * shift * (other.sum - other.count * other.origin) + other.count * shift * shift
        count += other.count
        sum += other.sum
        minimum = min(minimum, other.minimum)
        maximum = max(maximum, other.maximum)
    }
}
