// FT.SPELLCHECK: for each word of a query that no document has, the similar words of the index and of dictionaries.
//
// Each shard gives its findings as rows. The entry node adds them up, so a word is right if any shard knows it.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScatterGather

struct SpellingRequest: IndexRequest {
    /// The lists of a shard's result.
    private enum List: Int {
        /// The names of the dictionaries that the shard has.
        case dictionaries
        /// The words of the query that need no suggestions.
        case rightWords
        /// A suggestion, with its word of the query and the number of its documents.
        case suggestions
    }

    /// Longer words get no suggestions.
    private static let longestWord = 400

    /// Distinct, in the order of the query.
    private var words: [(text: [UInt8], fields: FieldMask)] = []
    private var distance = 1
    private var included: [[UInt8]] = []
    private var excluded: [[UInt8]] = []

    static func error(forUnknownIndex name: [UInt8]) -> SearchError { .unknownIndex }

    init(_ reader: inout OptionReader, _ setting: RequestSetting) throws {
        let text = try reader.word(for: "FT.SPELLCHECK")
        var options = QueryOptions(setting.settings, setting.schema)
        options.isVerbatim = true
        while !reader.isAtEnd {
            let word = try reader.word(for: "FT.SPELLCHECK")
            switch word.keyword {
            case "DISTANCE": distance = try reader.integer(for: "DISTANCE", in: 1...4)
            case "TERMS" where reader.take("INCLUDE"): included.append(try reader.word(for: "TERMS"))
            case "TERMS" where reader.take("EXCLUDE"): excluded.append(try reader.word(for: "TERMS"))
            case "TERMS": throw SearchError("bad format, exclude/include operation was not given")
            case "DIALECT", "PARAMS": _ = try options.take(word.keyword, &reader, setting.schema)
            default: throw SearchError.unknownArgument(word)
            }
        }
        var known: Set<[UInt8]> = []
        addWords(of: try QueryParser.parse(text, setting.schema, options).root, &known)
    }

    private mutating func addWords(of condition: Condition, _ known: inout Set<[UInt8]>) {
        switch condition {
        case .terms(let terms) where terms.areWords:
            for (term, fields) in terms.exact where known.insert(term).inserted {
                words.append((Array(term.dropFirst()), fields))
            }
        case .all(let parts, _), .any(let parts): for part in parts { addWords(of: part, &known) }
        case .not(let part), .optional(let part), .weighted(let part, _): addWords(of: part, &known)
        default: break
        }
    }

    // MARK: On a shard

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        let dictionaries =
            switch context.place {
            case .worker(let call, _): call.executor.core.dictionaries.contents
            case .thread(let core, _, _): core.dictionaries.contents
            }
        let (allowed, offered) = (
            Set(excluded).compactMap { dictionaries[$0] }, Set(included).compactMap { dictionaries[$0] }
        )
        var (rightWords, suggestions, memory) = ([Row](), [Row](), StepMemory())
        for (word, fields) in words {
            guard try !isRight(word, snapshot, allowed, context.budget) else {
                rightWords.append(Row(key: word, values: []))
                continue
            }
            for (suggestion, count) in try similarWords(to: word, in: fields, snapshot, offered, context.budget) {
                try memory.takeRow(byteCount: 200 + word.count + suggestion.count, context.budget)
                suggestions.append(Row(key: suggestion, values: [.text(word), Value(count)]))
            }
        }
        var part = ShardResult()
        part.total = snapshot.count
        let names = Set(included + excluded).filter { dictionaries[$0] != nil }
        part.lists = [names.map { Row(key: $0, values: []) }, rightWords, suggestions]
        return part
    }

    private func isRight(_ word: [UInt8], _ snapshot: IndexSnapshot, _ allowed: [Set<[UInt8]>], _ budget: Budget) throws
        -> Bool
    {
        for portion in snapshot.portions {
            try budget.spend(60)
            guard let term = ([Term.word] + word).withBytes(portion.segment.find(term:)) else { continue }
            if try documentCount(of: term, in: .max, portion, budget) > 0 { return true }
        }
        return try allowed.contains { dictionary in
            if dictionary.contains(word) { return true }
            try budget.spend(30 * dictionary.count)
            return dictionary.contains { $0.count == word.count && $0.lowered == word }
        }
    }

    /// Returns the number of documents of each.
    private func similarWords(
        to word: [UInt8],
        in fields: FieldMask,
        _ snapshot: IndexSnapshot,
        _ offered: [Set<[UInt8]>],
        _ budget: Budget
    ) throws -> [[UInt8]: Int] {
        guard word.count <= Self.longestWord else { return [:] }
        let pattern = Pattern([Term.word], near: word, distance: distance)
        var (counts, scratch) = ([[UInt8]: Int](), [Int]())
        for portion in snapshot.portions {
            for term in pattern.prefix.withBytes(portion.segment.terms(beginningWith:)) {
                let text = portion.segment.terms[term]
                try budget.spend(pattern.work(for: text))
                guard pattern.matches(text, scratch: &scratch),
                    case let count = try documentCount(of: term, in: fields, portion, budget), count > 0
                else { continue }
                counts[text[1..<text.count].array, default: 0] += count
            }
        }
        for entry in offered.joined() where counts[entry] == nil {
            try ([Term.word] + entry.lowered).withBytes { term in
                try budget.spend(60 + pattern.work(for: term))
                if pattern.matches(term, scratch: &scratch) { counts[entry] = 0 }
            }
        }
        return counts
    }

    /// Counts only the documents that the user may see.
    private func documentCount(of term: Int, in fields: FieldMask, _ portion: Portion, _ budget: Budget) throws -> Int {
        let list = portion.segment.postings(of: term)
        guard !portion.isWhole || fields != .max else { return list.count }
        try budget.spend(60 + list.count)
        var count = 0
        list.forEach(among: portion.documents, estimate: portion.count, in: fields) { _ in count += 1 }
        return count
    }

    // MARK: On the entry node

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) throws {
        func rows(_ list: List) -> [Row] { parts.flatMap { $0.lists.dropFirst(list.rawValue).first ?? [] } }
        let (names, rightWords) = (Set(rows(.dictionaries).map(\.key)), Set(rows(.rightWords).map(\.key)))
        if let name = (included + excluded).first(where: { !names.contains($0) }) {
            throw SearchError("Dict does not exist: \(name.shown)")
        }
        let suggestions = rows(.suggestions)
        try budget.spend(400 * (words.count + suggestions.count))
        var counts: [[UInt8]: [[UInt8]: Double]] = [:]
        for row in suggestions {
            counts[row[0].string ?? [], default: [:]][row.key, default: 0] += Double(row[1].integer)
        }
        let wrongWords = words.map(\.text).filter { !rightWords.contains($0) }
        let total = max(1, parts.reduce(0) { $0 + Double($1.total) })
        if reply.version == 3 {
            reply.map(1)
            reply.simple("results")
            reply.map(wrongWords.count)
        } else {
            reply.array(wrongWords.count)
        }
        for word in wrongWords { write(word, scores: (counts[word] ?? [:]).mapValues { $0 / total }, to: reply) }
    }

    private func write(_ word: [UInt8], scores: [[UInt8]: Double], to reply: ReplyBuffer) {
        if reply.version == 2 {
            reply.array(3)
            reply.simple("TERM")
        }
        reply.bulk(word)
        reply.array(scores.count)
        let sorted = scores.sorted {
            $0.value != $1.value ? $0.value > $1.value : $0.key.lexicographicallyPrecedes($1.key)
        }
        for (suggestion, score) in sorted {
            reply.map(1)
            if reply.version == 2 { reply.double(score) }
            reply.bulk(suggestion)
            if reply.version == 3 { reply.double(score) }
        }
    }
}
