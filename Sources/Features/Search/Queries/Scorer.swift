// The formulas that rank text. They are those of Redis, with the counts of the whole cluster.

internal import ApusProtocol
internal import ApusScatterGather
internal import Glibc

enum Scorer: String, CaseIterable {
    case bm25 = "BM25STD"
    /// Divided by the greatest score, which only the entry node knows.
    case normalizedBM25 = "BM25STD.NORM"
    case boundedBM25 = "BM25STD.TANH"
    case olderBM25 = "BM25"
    case tfidf = "TFIDF"
    case tfidfByLength = "TFIDF.DOCNORM"
    case dismax = "DISMAX"
    case documentScore = "DOCSCORE"
    case hamming = "HAMMING"

    init(name: [UInt8]) throws {
        guard let scorer = Scorer(rawValue: name.keyword) else { throw SearchError("No such scorer \(name.shown)") }
        self = scorer
    }

    var usesWords: Bool { self != .documentScore && self != .hamming }
    var usesStatistics: Bool { usesWords && self != .dismax }
    /// Whether words that are far from each other lower the score.
    var usesDistances: Bool { self == .tfidf || self == .tfidfByLength || self == .olderBM25 }
}

/// The counts from which the weight of a word follows. They cover only the documents that the user may see.
struct Statistics: Equatable {
    var documentCount = 0
    var totalLength = 0
    /// The number of documents with each term.
    var frequencies: [[UInt8]: Int] = [:]

    mutating func add(_ other: Statistics) {
        documentCount += other.documentCount
        totalLength += other.totalLength
        frequencies.merge(other.frequencies, uniquingKeysWith: +)
    }

    mutating func add(_ root: Clause, of portion: Portion, _ budget: Budget) throws {
        documentCount += portion.count
        totalLength += portion.totalLength
        var known: Set<Int> = []
        try root.forEachWord { word in
            guard known.insert(word.term).inserted else { return }
            try budget.spend(portion.isWhole ? 60 : 60 + word.count)
            var count = portion.isWhole ? word.count : 0
            if !portion.isWhole {
                word.cursor.list.forEach(among: portion.documents, estimate: portion.count) { _ in count &+= 1 }
            }
            frequencies[portion.segment.terms[word.term].array, default: 0] += count
        }
    }
}

/// Gives a score to each matching document of a segment.
struct Scoring {
    let scorer: Scorer
    let statistics: Statistics
    let segment: Segment
    let root: Clause
    let matches: DocumentSet
    /// The number of matches.
    let count: Int
    let defaultScore: Double
    /// The query's, for HAMMING.
    let payload: [UInt8]?
    let budget: Budget

    var isSumOfBM25: Bool {
        (scorer == .bm25 || scorer == .normalizedBM25) && segment.columns.scores.isEmpty && defaultScore == 1
    }

    static func weight(_ weight: Double, times factor: Double) -> Double { min(weight * factor, 1e100) }

    /// Returns the scores in the order of the documents.
    func scores() throws -> [Double] {
        let columns = segment.columns
        try budget.spend(matches.work + 2 * count)
        var scores = [Double](repeating: 0, count: count)
        if scorer.usesWords { try add(root, weight: 1, among: matches, DocumentSet.Ranks(matches), to: &scores) }
        guard scorer != .dismax, !isSumOfBM25 else { return scores }
        var (rank, lists) = (0, (last: [Int](), next: [Int]()))
        try matches.forEach { document in
            let (own, facts) = (columns.scores[document] ?? defaultScore, columns.facts[document])
            let (sum, spread) = (
                scores[rank] * own, scorer.usesDistances ? try spread(of: root, in: document, &lists) : 1
            )
            scores[rank] =
                switch scorer {
                case .documentScore: own
                case .hamming: Self.likeness(columns.payloads[document], payload)
                case .boundedBM25: tanh(sum / 4)
                case .tfidf: sum / Double(facts.greatestFrequency) / spread
                case .tfidfByLength: sum / Double(max(1, facts.length)) / spread
                case .bm25, .normalizedBM25, .olderBM25, .dismax: sum / spread
                }
            rank += 1
        }
        return scores
    }

    private func add(
        _ clause: Clause,
        weight: Double,
        among active: DocumentSet,
        _ ranks: DocumentSet.Ranks,
        to scores: inout [Double]
    ) throws {
        switch clause.condition {
        case .everything:
            try budget.spend(scores.count)
            active.forEach { scores[ranks[$0]] += weight }
        case .terms(let wanted):
            for word in clause.terms where wanted.areWords {
                try add(word, weight: weight, among: active, ranks, to: &scores)
            }
        case .all:
            guard let own = clause.matches?.intersection(active) else { return }
            try budget.spend(own.work)
            for part in clause.parts { try add(part, weight: weight, among: own, ranks, to: &scores) }
        case .any where scorer == .dismax:
            var best = [Double](repeating: 0, count: scores.count)
            for part in clause.parts {
                try budget.spend(scores.count)
                var own = [Double](repeating: 0, count: scores.count)
                try add(part, weight: weight, among: active, ranks, to: &own)
                best = zip(best, own).map { max($0, $1) }
            }
            scores = zip(scores, best).map { $0 + $1 }
        case .any, .optional:
            for part in clause.parts { try add(part, weight: weight, among: active, ranks, to: &scores) }
        case .weighted(_, let factor):
            try add(clause.parts[0], weight: Self.weight(weight, times: factor), among: active, ranks, to: &scores)
        case .nothing, .numbers, .circle, .shape, .vectors, .not: break
        }
    }

    private func add(
        _ word: Clause.Occurrences,
        weight: Double,
        among active: DocumentSet,
        _ ranks: DocumentSet.Ranks,
        to scores: inout [Double]
    ) throws {
        try budget.spend(60 + 2 * min(word.count, 12 * count + active.work))
        let (having, all, meanLength) = counts(of: word)
        let bm25 = BM25(weight: weight, having: having, among: all, meanLength: meanLength)
        let rarity = weight * Self.rarity(having: having, among: all)
        word.forEach(among: active, estimate: count) { posting in
            let (document, frequency) = (posting.document, Double(posting.frequency))
            let score =
                switch scorer {
                case .bm25, .normalizedBM25, .boundedBM25:
                    bm25.score(frequency: posting.frequency, length: posting.length)
                case .olderBM25: rarity * frequency / (frequency + BM25.k * (0.5 + 0.5 * meanLength))
                case .tfidf, .tfidfByLength: rarity * frequency
                case .dismax, .documentScore, .hamming: weight * frequency
                }
            scores[ranks[document]] += score
        }
    }

    /// The inverse document frequency of TFIDF and BM25.
    static func rarity(having: Double, among all: Double) -> Double { log2(1 + (all + 1) / having).rounded(.down) }

    func bm25(of word: Clause.Occurrences, weight: Double) -> BM25 {
        let (having, all, meanLength) = counts(of: word)
        return BM25(weight: weight, having: having, among: all, meanLength: meanLength)
    }

    func counts(of word: Clause.Occurrences) -> (having: Double, all: Double, meanLength: Double) {
        // Documents may have come since the shards were asked for their counts.
        let having = Double(max(1, statistics.frequencies[segment.terms[word.term].array] ?? 1))
        let all = max(having, Double(statistics.documentCount))
        return (having, all, Double(max(1, statistics.totalLength)) / all)
    }

    /// The root of the summed squares of the least distances between neighbouring parts, as a whole number.
    func spread(of root: Clause, in document: Int, _ lists: inout (last: [Int], next: [Int])) throws -> Double {
        if case .weighted = root.condition { return try spread(of: root.parts[0], in: document, &lists) }
        guard root.parts.count > 1 else { return 1 }
        var sum = 0.0
        lists.last.removeAll(keepingCapacity: true)
        for part in root.parts {
            try part.readPositions(in: document, into: &lists.next)
            guard !lists.next.isEmpty else { continue }
            var (one, other, least) = (0, 0, Int?.none)
            while one < lists.last.count, other < lists.next.count {
                least = min(least ?? .max, abs(lists.last[one] - lists.next[other]))
                if lists.last[one] < lists.next[other] { one += 1 } else { other += 1 }
            }
            sum += Double(least ?? 0) * Double(least ?? 0)
            lists = (lists.next, lists.last)
        }
        return max(1, sum.squareRoot().rounded(.down))
    }

    private static func likeness(_ stored: Bytes?, _ wanted: [UInt8]?) -> Double {
        guard let stored, let wanted, stored.count == wanted.count, !wanted.isEmpty else { return 0 }
        return 1 / Double(wanted.indices.reduce(1) { $0 + (wanted[$1] ^ stored[$1]).nonzeroBitCount })
    }
}
