// Finds the matches of a segment with the best scores by BM25, and does not score most of the others.
//
// It takes the words in the order of their greatest scores. A posting, or a block of them, is passed over if it could not
// lead even with the greatest scores of all later words. Source: MaxScore (Turtle, Flood 1995), with the bounds per block
// of Ding and Suel (2011).

internal import Glibc

struct Ranker {
    private struct Word {
        var cursor: PostingList.Cursor
        let formula: BM25
        /// The place in `groups` of the documents in which it counts; nil for all matches.
        let group: Int?
        var greatestScore = 0.0
        /// Whether its documents were offered or passed over.
        var isDone = false
    }

    /// Each document is looked up in the postings of all words, so more of them are faster one after the other.
    private static let wordLimit = 16

    private let scoring: Scoring
    private let portion: Int
    /// In the order in which `Scoring` adds them, so that the sums are equal.
    private var words: [Word] = []
    private var groups: [DocumentSet] = []

    /// Nil if a score is not the sum of those of a few words.
    init?(_ scoring: Scoring, portion: Int) {
        self.scoring = scoring
        self.portion = portion
        guard scoring.isSumOfBM25, addWords(of: scoring.root, weight: 1, group: nil) else { return nil }
    }

    private mutating func addWords(of clause: Clause, weight: Double, group: Int?) -> Bool {
        var (weight, group) = (weight, group)
        switch clause.condition {
        case .everything: return false
        case .terms(let wanted) where wanted.areWords:
            guard words.count + clause.terms.count <= Self.wordLimit, weight >= 0 else { return false }
            for term in clause.terms {
                words.append(Word(cursor: term.cursor, formula: scoring.bm25(of: term, weight: weight), group: group))
            }
        case .all where clause !== scoring.root:
            guard let matches = clause.matches else { return true }
            groups.append(group.map { matches.intersection(groups[$0]) } ?? matches)
            group = groups.count - 1
        case .weighted(_, let factor): weight = Scoring.weight(weight, times: factor)
        case .not: return true
        case .all, .any, .optional, .terms, .nothing, .numbers, .circle, .shape, .vectors: break
        }
        return clause.parts.allSatisfy { addWords(of: $0, weight: weight, group: group) }
    }

    mutating func offerBest(to topDocs: inout TopDocs) throws {
        let postingCount = words.reduce(0) { $0 + $1.cursor.list.count }
        if scoring.count > topDocs.limit, 8 * words.count * scoring.count > postingCount {
            try scoring.budget.spend(postingCount * words.count)
            offerByWords(to: &topDocs)
            // Otherwise, a match without any of the words may lead.
            guard topDocs.bound >= 0 else { return }
        }
        try scoring.budget.spend(scoring.matches.work + 12 * (1 + words.count) * scoring.count)
        let matches = scoring.matches
        matches.forEach { offer($0, to: &topDocs) }
    }

    private mutating func offerByWords(to topDocs: inout TopDocs) {
        for index in words.indices {
            let (list, formula) = (words[index].cursor.list, words[index].formula)
            words[index].greatestScore = list.blockIndices.reduce(0) {
                max($0, formula.bound(list.blockMax(ofBlock: $1)))
            }
        }
        let matches = scoring.matches
        for index in words.indices.sorted(by: { words[$0].greatestScore > words[$1].greatestScore }) {
            let (list, fields, formula) = (words[index].cursor.list, words[index].cursor.fields, words[index].formula)
            let rest = words.indices.reduce(0) { $1 == index || words[$1].isDone ? $0 : $0 + words[$1].greatestScore }
            for block in list.blockIndices where formula.bound(list.blockMax(ofBlock: block)) + rest >= -topDocs.bound {
                let threshold = formula.threshold(-topDocs.bound - rest)
                list.block(block).forEach(in: fields, where: threshold.mayBeReached) { posting in
                    let (frequency, length) = (posting.frequency, posting.length)
                    // The bound may have risen within the block.
                    guard formula.threshold(-topDocs.bound - rest).mayBeReached(frequency: frequency, length: length),
                        matches.contains(posting.document)
                    else { return }
                    offer(
                        posting.document,
                        with: (index, formula.score(frequency: frequency, length: length)),
                        to: &topDocs
                    )
                }
            }
            words[index].isDone = true
        }
    }

    /// Scores a match, unless it has a word that is done.
    ///
    /// - Parameter known: a word that need not be looked up.
    @inline(never)
    private mutating func offer(
        _ document: Int,
        with known: (word: Int, score: Double) = (-1, 0),
        to topDocs: inout TopDocs
    ) {
        let groups = groups
        var score = 0.0
        var words = words.mutableSpan
        for index in words.indices where index == known.word || words[index].cursor.find(document) {
            if words[index].isDone { return }
            if let group = words[index].group, !groups[group].contains(document) { continue }
            let posting = words[index].cursor.posting
            score +=
                index == known.word
                ? known.score : words[index].formula.score(frequency: posting.frequency, length: posting.length)
        }
        topDocs.offer(.init(address: Address(portion, document), score: score), rank: -score, in: scoring.segment)
    }
}

/// The share of one word in the score of a document.
struct BM25 {
    /// Redis has this parameter in single precision.
    static let k = Double(Float(1.2))
    /// Covers the rounding errors of bounds and of their sums.
    private static let leeway = 1 + 1e-9

    private let factor: Double
    private let slope: Double

    /// - Parameter having: the number of documents with the word, among `all`.
    init(weight: Double, having: Double, among all: Double, meanLength: Double) {
        factor = weight * log(1 + (all - having + 0.5) / (having + 0.5)) * (Self.k + 1)
        slope = 0.75 * Self.k / meanLength
    }

    @inline(__always)
    func score(frequency: Int, length: Int) -> Double {
        factor * Double(frequency) / (Double(frequency) + 0.25 * Self.k + slope * Double(length))
    }

    /// A least score, in a form whose test needs no division.
    fileprivate struct Threshold {
        let perFrequency, base, perLength: Double

        /// False only if the score is below it.
        @inline(__always)
        func mayBeReached(frequency: Int, length: Int) -> Bool {
            perFrequency * Double(frequency) >= base + perLength * Double(length)
        }
    }

    @inline(__always)
    fileprivate func threshold(_ score: Double) -> Threshold {
        let least = max(0, score)
        return Threshold(
            perFrequency: Self.leeway * factor - least,
            base: least * 0.25 * Self.k,
            perLength: least * slope
        )
    }

    @inline(__always)
    fileprivate func bound(_ blockMax: BlockMax) -> Double {
        let sparseness = Double(blockMax.sparseness) / Double(BlockMax.sparsenessUnit)
        return Self.leeway * factor / (1 + 0.25 * Self.k / Double(blockMax.frequency) + slope * sparseness)
    }
}
