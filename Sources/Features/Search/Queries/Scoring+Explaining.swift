// EXPLAINSCORE: how the score of one document follows from its words. The lines have the forms that Redis gives them.
//
// An explanation is a line, or a list of a line and the explanations of its parts.

internal import ApusProtocol
internal import Glibc

extension Scoring {
    private struct Share {
        let score: Double
        let explanation: Value

        init(_ score: Double, _ line: String, parts: [Share] = []) {
            self.score = score
            explanation = parts.isEmpty ? .text(Array(line)) : .explanation(line, parts.map(\.explanation))
        }
    }

    func explanation(of document: Int, score: Double) throws -> Value {
        let (own, facts) = (segment.columns.scores[document] ?? defaultScore, segment.columns.facts[document])
        guard scorer.usesWords else {
            return .text(
                Array(
                    scorer == .documentScore
                        ? "Document's score is \(own.shown)" : "Result is 1 / (differing bits + 1) = \(score.shown)"
                )
            )
        }
        let words = try share(of: root, weight: 1, in: document) ?? Share(0, "Irrelevant token -> score is 0")
        var lists = (last: [Int](), next: [Int]())
        let slop = scorer.usesDistances ? Int(try spread(of: root, in: document, &lists)) : 1
        let line = "Final \(formula) : words \(formula) \(words.score.shown) * document score \(own.shown)"
        func final(_ ending: String) -> Value { .explanation(line + ending, [words.explanation]) }
        switch scorer {
        case .tfidf: return final(" / norm \(facts.greatestFrequency) / slop \(slop)")
        case .tfidfByLength: return final(" / norm \(max(1, facts.length)) / slop \(slop)")
        case .olderBM25: return final(" / slop \(slop)")
        case .bm25, .normalizedBM25: return final("")
        case .boundedBM25:
            let bounded = "Final Normalized BM25 : tanh(stretch factor 1/4 * Final BM25 \((words.score * own).shown))"
            return .explanation(bounded, [final("")])
        case .dismax, .documentScore, .hamming: return words.explanation
        }
    }

    private var formula: String {
        scorer == .tfidf || scorer == .tfidfByLength ? "TFIDF" : scorer == .dismax ? "DISMAX" : "BM25"
    }

    /// Nil if the clause adds nothing to the score.
    private func share(of clause: Clause, weight: Double, in document: Int) throws -> Share? {
        try budget.spend(500 + 20 * clause.terms.count)
        switch clause.condition {
        case .everything: return Share(weight, "*: (\(weight.shown) = Weight \(weight.shown))")
        case .terms(let wanted) where wanted.areWords:
            let isOneWord = wanted.exact.count == 1 && wanted.patterns.isEmpty
            let words = try clause.terms.compactMap { try share(of: $0, weight: isOneWord ? weight : 1, in: document) }
            return isOneWord ? words.first : group(words, weight: weight, takesBest: false)
        case .all where clause.matches?.contains(document) == true, .any:
            let parts = try clause.parts.compactMap { try share(of: $0, weight: 1, in: document) }
            let isUnion = if case .any = clause.condition { true } else { false }
            return group(parts, weight: weight, takesBest: isUnion && scorer == .dismax)
        case .optional: return try share(of: clause.parts[0], weight: weight, in: document)
        case .weighted(_, let factor):
            return try share(of: clause.parts[0], weight: Self.weight(weight, times: factor), in: document)
        default: return nil
        }
    }

    private func group(_ parts: [Share], weight: Double, takesBest: Bool) -> Share? {
        guard !parts.isEmpty else { return nil }
        let sum = parts.reduce(0) { takesBest ? max($0, $1.score) : $0 + $1.score }
        let product = "Weight \(weight.shown) * \(formula == "TFIDF" ? "total " : "")children \(formula) \(sum.shown)"
        let line = scorer == .dismax ? "\((weight * sum).shown) = \(product)" : "(\(product))"
        return Share(weight * sum, line, parts: parts)
    }

    private func share(of word: Clause.Occurrences, weight: Double, in document: Int) throws -> Share? {
        var cursor = word.cursor
        guard cursor.find(document) else { return nil }
        try budget.spend(2000)
        let (count, length, factor) = (cursor.posting.frequency, cursor.posting.length, "Weight \(weight.shown)")
        let (frequency, (having, all, meanLength)) = (Double(count), counts(of: word))
        let rarity = Self.rarity(having: having, among: all)
        switch scorer {
        case .bm25, .normalizedBM25, .boundedBM25:
            let score = bm25(of: word, weight: weight).score(frequency: count, length: length)
            let idf = log(1 + (all - having + 0.5) / (having + 0.5))
            return Share(
                score,
                "\(Term.shown(word: segment.terms[word.term].array)): (\(score.shown) = \(factor) * IDF \(idf.shown)"
                    + " * (F \(frequency.shown) * (k1 1.2 + 1)) / (F \(frequency.shown) + k1 1.2"
                    + " * (1 - b 0.75 + b 0.75 * Doc Len \(length) / Average Doc Len \(meanLength.shown))))"
            )
        case .olderBM25:
            let score = weight * rarity * frequency / (frequency + BM25.k * (0.5 + 0.5 * meanLength))
            return Share(
                score,
                "(\(score.shown) = \(factor) * IDF \(rarity.shown) * F \(count) / (F \(count) + k1 1.2"
                    + " * (1 - b 0.5 + b 0.5 * Average Len \(meanLength.shown))))"
            )
        case .tfidf, .tfidfByLength:
            let score = weight * rarity * frequency
            return Share(score, "(TFIDF \(score.shown) = \(factor) * TF \(count) * IDF \(rarity.shown))")
        case .dismax, .documentScore, .hamming:
            return Share(weight * frequency, "DISMAX \((weight * frequency).shown) = \(factor) * Frequency \(count)")
        }
    }
}

extension Value {
    fileprivate static func explanation(_ line: String, _ parts: [Value]) -> Value {
        .list([.text(Array(line)), .list(parts)])
    }

    /// Writes a score with this explanation.
    ///
    /// - Parameter greatest: the divisor of BM25STD.NORM; 0 for other scorers.
    func write(explaining score: Double, greatest: Double, to reply: ReplyBuffer) {
        reply.array(2)
        reply.double(score / (greatest > 0 ? greatest : 1))
        guard greatest > 0 else { return writeLines(to: reply) }
        let division = "\((score / greatest).shown) = Original Score: \(score.shown) / Max Score: \(greatest.shown)"
        Value.explanation("Final BM25STD.NORM: " + division, [self]).writeLines(to: reply)
    }

    private func writeLines(to reply: ReplyBuffer) {
        guard case .list(let parts) = self else { return reply.simple(quoting: string ?? []) }
        reply.array(parts.count)
        for part in parts { part.writeLines(to: reply) }
    }
}

extension Double {
    /// With two digits after the point.
    fileprivate var shown: String { magnitude < 1e15 ? withFixedText(self, digitsAfterPoint: 2, \.text) : "\(self)" }
}
