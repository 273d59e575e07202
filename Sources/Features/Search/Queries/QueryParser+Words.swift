// Conditions for words that match more than their spelling: by their sound, or as a run of ideographs.

internal import ApusScatterGather

extension QueryParser {
    /// The weight of a run whose parts stand apart. It is so low that documents with the whole run come first.
    private static let weightApart = 0.001

    /// Matches text that has no spaces between its words: as a whole, or in parts of at least two ideographs.
    mutating func run(_ text: [UInt8]) throws -> Condition? {
        guard let whole = try phrase(text) else { return nil }
        guard case .all = whole, !options.isVerbatim else { return whole }
        var parts: [Condition] = []
        for pairs in Tokenizer.runs(of: text, in: options.language) {
            // The first and the last pair are needed. Each ideograph between them can belong to either neighbour.
            let inner = pairs.indices.dropFirst(2).dropLast().map { pairs[$0 - 1...$0] }
            for choices in [pairs.prefix(1)] + inner + (pairs.count > 1 ? [pairs.suffix(1)] : [])
            where !choices.contains(where: { schema.isStopWord($0[...]) }) {
                let conditions = try choices.map { try exactly($0) }
                parts.append(conditions.count > 1 ? .any(conditions) : conditions[0])
            }
        }
        return parts.isEmpty ? whole : .any([whole, .weighted(.all(parts, nil), Self.weightApart)])
    }

    /// Applies the attribute `$phonetic`. Words have their sounds unless it is false.
    func applying(phonetic value: [UInt8], to condition: Condition?) throws -> Condition? {
        if value.isWord("FALSE") || value == [0x30] { return condition?.withoutSounds }
        guard value.isWord("TRUE") || value == [0x31] else { throw cursor.failure("$phonetic is true or false") }
        var isSupported = true
        condition?.forEachWord { terms in
            if let word = terms.exact.first, word.fields & schema.phoneticFields == 0 { isSupported = false }
        }
        guard isSupported else { throw SearchError("field does not support phonetics") }
        return condition
    }
}

extension Condition {
    fileprivate var withoutSounds: Condition {
        switch self {
        case .terms(var terms):
            terms.exact.removeAll { $0.term.first == Term.sound }
            return .terms(terms)
        case .all(let parts, let proximity): return .all(parts.map(\.withoutSounds), proximity)
        case .any(let parts): return .any(parts.map(\.withoutSounds))
        case .not(let part): return .not(part.withoutSounds)
        case .optional(let part): return .optional(part.withoutSounds)
        case .weighted(let part, let weight): return .weighted(part.withoutSounds, weight)
        default: return self
        }
    }
}
