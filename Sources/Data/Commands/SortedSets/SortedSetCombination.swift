// Computes the union, intersection or difference of sorted sets, and the scores of its members.

internal import ApusKeyspace
internal import ApusProtocol

/// The arguments of ZUNION, ZINTER, ZDIFF and their variants. The sources may also be sets.
struct SortedSetCombination {
    enum Operation { case union, intersection, difference }
    enum Purpose { case reply, store, count }

    /// The function that combines the scores of a member.
    private enum Aggregate {
        case sum, minimum, maximum

        init?(_ word: Bytes) {
            if word.isWord("SUM") {
                self = .sum
            } else if word.isWord("MIN") {
                self = .minimum
            } else if word.isWord("MAX") {
                self = .maximum
            } else {
                return nil
            }
        }

        func callAsFunction(_ one: Double, _ other: Double) -> Double {
            switch self {
            case .sum: (one + other).zeroIfNaN  // the sum of opposite infinities is NaN
            case .minimum: other < one ? other : one
            case .maximum: other > one ? other : one
            }
        }
    }

    /// The value of one key: a sorted set, a set whose members all score 1, or nothing if the key does not exist.
    private struct Source {
        private enum Members {
            case none
            case scored(SortedSetValue)
            case unscored(SetValue)
        }

        private let members: Members
        /// Speeds up searches for members in a set.
        private var probe: SetProbe?
        var weight = 1.0
        /// Whether each member scores 1, for AGGREGATE COUNT.
        var ignoresScores = false
        /// Whether zero times infinity stays NaN in a lookup, as it did for the servers up to Apus 1.3 and Redis 8.8.
        private let keepsNaN: Bool

        init(_ call: Call, at index: Int) throws(CommandError) {
            keepsNaN = call.host.isReplaying
            let key = call.key(index)
            guard let entry = call.read(key) else {
                members = .none
                return
            }
            let keyspace = call.keyspace(of: key)
            switch entry.type {
            case .sortedSet: members = .scored(SortedSetValue(entry: entry, keyspace: keyspace))
            case .set: members = .unscored(SetValue(entry: entry, keyspace: keyspace))
            default: throw .wrongType
            }
        }

        var count: Int {
            switch members {
            case .none: 0
            case .scored(let value): value.count
            case .unscored(let value): value.count
            }
        }

        var isVolatile: Bool { if case .unscored(let set) = members { set.isVolatile } else { false } }

        /// Prepares for searches for the scores of about `count` members.
        mutating func prepare(askedFor count: Int) {
            if case .unscored(let value) = members { probe = SetProbe(value, askedFor: count) }
        }

        func score(of member: Bytes) -> Double? {
            switch members {
            case .none: nil
            case .scored(let value):
                value.find(member).map { found in
                    let score = ignoresScores ? weight : found.score * weight
                    return keepsNaN ? score : score.zeroIfNaN
                }
            case .unscored(let value): probe?.contains(.bytes(member)) ?? value.contains(member) ? weight : nil
            }
        }

        func forEach(_ body: (Bytes, Double) -> Void) {
            visit { member, score in
                body(member, score)
                return true
            }
        }

        /// Calls `body` with each member and its weighted score until `body` returns false.
        func visit(_ body: (Bytes, Double) -> Bool) {
            switch members {
            case .none: break
            case .scored(let value):
                value.visit(in: 0..<value.count) { member, score in
                    member.withBytes { body($0, ignoresScores ? weight : (score * weight).zeroIfNaN) }
                }
            case .unscored(let value):
                value.forEach { member in member.withBytes { body($0, weight) } }
            }
        }
    }

    private let operation: Operation
    private var sources: [Source] = []
    private var aggregate = Aggregate.sum
    private(set) var wantsScores = false
    /// Whether the call has AGGREGATE COUNT, even if a later AGGREGATE replaces it.
    private(set) var namesCount = false

    /// Whether a source is a set with expiries, so that a replica could compute another result.
    var hasVolatileSource: Bool { sources.contains(where: \.isVolatile) }
    /// Whether zero may meet infinity, so that a replay could compute another result.
    var mayMeetNaN: Bool { operation == .intersection && sources.contains { $0.weight == 0 || $0.weight.isInfinite } }
    /// The LIMIT of ZINTERCARD; 0 for none.
    private var limit = 0

    init(
        _ call: Call,
        _ operation: Operation,
        keyCountAt index: Int,
        purpose: Purpose
    ) throws(CommandError) {
        self.operation = operation
        let keyCount = try call.integer(index)
        guard keyCount >= 1 else { throw .noInputKey }
        guard keyCount <= Int64(call.arguments.count - index - 1) else { throw .syntax }
        for position in index + 1...index + Int(keyCount) {
            sources.append(try Source(call, at: position))
        }
        try readWords(call, from: index + 1 + Int(keyCount), purpose)
        // The smallest source comes first, so that few members are looked up in the larger ones. The sort is stable,
        // because a floating-point sum depends on the order of its terms.
        if operation != .difference {
            let ordered = sources.enumerated().sorted { ($0.element.count, $0.offset) < ($1.element.count, $1.offset) }
            sources = ordered.map(\.element)
        }
        let total = sources.reduce(0) { $0 + $1.count }
        try call.prepareToVisit(operation == .union ? total : min(total, sources[0].count * sources.count))
        guard operation != .union else { return }
        for index in sources.indices.dropFirst() { sources[index].prepare(askedFor: sources[0].count) }
    }

    private mutating func readWords(_ call: Call, from first: Int, _ purpose: Purpose) throws(CommandError) {
        var index = first
        while index < call.arguments.count {
            let word = call.arguments[index]
            let left = call.arguments.count - index - 1
            let weighs = operation != .difference && purpose != .count
            if weighs, word.isWord("WEIGHTS"), left >= sources.count {
                for source in sources.indices {
                    guard let weight = call.double(index + 1 + source) else {
                        throw .text("ERR weight value is not a float")
                    }
                    sources[source].weight = weight
                }
                index += sources.count
            } else if weighs, left >= 1, word.isWord("AGGREGATE") {
                // COUNT of Redis 8.8 is the sum of the weights.
                let counts = call.arguments[index + 1].isWord("COUNT")
                guard let chosen = counts ? .sum : Aggregate(call.arguments[index + 1]) else { throw .syntax }
                (aggregate, namesCount) = (chosen, namesCount || counts)
                for source in sources.indices { sources[source].ignoresScores = counts }
                index += 1
            } else if purpose == .reply, word.isWord("WITHSCORES") {
                wantsScores = true
            } else if purpose == .count, left >= 1, word.isWord("LIMIT") {
                guard let number = parseInteger(call.arguments[index + 1]), number >= 0 else {
                    throw .text("ERR LIMIT can't be negative")
                }
                limit = Int(number)
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    /// Adds the result to `result`, which must be empty.
    func fill(_ result: SortedSetValue) {
        result.expand(for: operation == .union ? sources[sources.count - 1].count : 0)
        switch operation {
        case .union: fillWithUnion(result)
        case .intersection:
            visitCommon { member, score in
                result.insert(member, score: score)
                return true
            }
        case .difference: fillWithDifference(result)
        }
    }

    private func fillWithUnion(_ result: SortedSetValue) {
        for source in sources {
            source.forEach { member, score in
                if let found = result.find(member) {
                    let sum = aggregate(found.score, score)
                    if sum.bitPattern != found.score.bitPattern { result.setScore(sum, of: found) }
                } else {
                    result.insert(member, score: score)
                }
            }
        }
    }

    private func fillWithDifference(_ result: SortedSetValue) {
        sources[0].forEach { member, score in
            for other in 1..<sources.count where sources[other].score(of: member) != nil { return }
            result.insert(member, score: score)
        }
    }

    /// Visits the members of the intersection while `body` returns true.
    private func visitCommon(_ body: (Bytes, Double) -> Bool) {
        sources[0].visit { member, score in
            var score = score
            for other in 1..<sources.count {
                guard let another = sources[other].score(of: member) else { return true }
                score = aggregate(score, another)
            }
            return body(member, score)
        }
    }

    /// Returns the number of members in the intersection, but at most `limit`, unless that is 0.
    func countCommon() -> Int {
        var count = 0
        visitCommon { _, _ in
            count += 1
            return count != limit
        }
        return count
    }
}

extension Double {
    /// The number itself, or zero if it is NaN. Infinity times zero and infinity minus infinity give NaN.
    fileprivate var zeroIfNaN: Double { isNaN ? 0 : self }
}
