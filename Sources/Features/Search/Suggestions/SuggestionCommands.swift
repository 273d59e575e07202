// The commands for suggestions, which are ordinary keys and need no index.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import Glibc

enum SuggestionCommands {
    static let all = [add, delete, length, get]

    private static let longestText = 1024

    private static let add = Command(
        "ft.sugadd",
        "Adds a suggestion with a score, and returns the number of suggestions.",
        arity: .atLeast(4),
        keys: .one(at: 1, [.readWrite, .access, .update]),
        flags: [.write, .denyoom],
        group: .search,
        since: "1.0.0",
        complexity: "O(log N) where N is the number of suggestions",
        syntax: "<key:key> <text> <score> [INCR] [PAYLOAD <payload>]",
        Command.reportingErrors { call in
            var (words, increments, payload) = (OptionReader(call, from: 4), false, [UInt8]?.none)
            while !words.isAtEnd {
                if words.take("INCR") {
                    increments = true
                } else if words.take("PAYLOAD") {
                    payload = try words.word(for: "PAYLOAD")
                } else {
                    throw words.unknownArgument
                }
            }
            let (key, text) = (call.key(1), call.arguments[2].array)
            guard (1...longestText).contains(text.count) else {
                throw SearchError("ERR A suggestion has 1 to \(longestText) bytes")
            }
            let box = try call.findBox(key, of: Suggestions.self)
            let former = box?.value.find(text)
            guard
                let score = text.isEmpty
                    ? nil : parseDouble(call.arguments[3]).map({ Float($0) + (increments ? former?.score ?? 0 : 0) }),
                !score.isNaN
            else { throw SearchError("ERR invalid score") }
            let target = box ?? call.makeBox(key, Suggestions())
            call.change(target, of: key) {
                $0.store(.init(text, score: score, payload: payload ?? former?.payload ?? []))
            }
            call.reply.integer(target.value.count)
        }
    )

    private static let delete = Command(
        "ft.sugdel",
        "Removes a suggestion.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .delete]),
        flags: .write,
        group: .search,
        since: "1.0.0",
        complexity: "O(log N) where N is the number of suggestions",
        syntax: "<key:key> <text>"
    ) { call throws(CommandError) in
        let (key, text) = (call.key(1), call.arguments[2].array)
        guard let box = try call.findBox(key, of: Suggestions.self), box.value.find(text) != nil else {
            return call.reply.integer(0)
        }
        call.change(box, of: key) { $0.remove(text) }
        call.reply.integer(1)
    }

    private static let length = Command(
        "ft.suglen",
        "Returns the number of suggestions.",
        arity: .exactly(2),
        keys: .one(at: 1, .readOnly),
        flags: .readonly,
        group: .search,
        since: "1.0.0",
        syntax: "<key:key>"
    ) { call throws(CommandError) in
        call.reply.integer(try call.readBox(call.key(1), of: Suggestions.self)?.value.count ?? 0)
    }

    private static let get = Command(
        "ft.sugget",
        "Returns the best suggestions that begin with a prefix.",
        arity: .atLeast(3),
        keys: .one(at: 1, [.readOnly, .access]),
        flags: .readonly,
        group: .search,
        since: "1.0.0",
        complexity: "O(N) where N is the number of suggestions with the prefix, or of all with FUZZY",
        syntax: "<key:key> <prefix> [FUZZY] [WITHSCORES] [WITHPAYLOADS] [MAX <count>]",
        Command.reportingErrors { call in
            var (words, limit) = (OptionReader(call, from: 3), 5)
            var (isFuzzy, showsScores, showsPayloads) = (false, false, false)
            while !words.isAtEnd {
                switch try words.word(for: "FT.SUGGET") {
                case let word where word.isWord("FUZZY"): isFuzzy = true
                case let word where word.isWord("WITHSCORES"): showsScores = true
                case let word where word.isWord("WITHPAYLOADS"): showsPayloads = true
                case let word where word.isWord("MAX"): limit = try words.integer(for: "MAX", in: 1...Int(Int32.max))
                case let word: throw SearchError.unknownArgument(word)
                }
            }
            guard call.arguments[2].count <= longestText else {
                throw SearchError("ERR A prefix has at most \(longestText) bytes")
            }
            let suggestions = try call.readBox(call.key(1), of: Suggestions.self)?.value ?? Suggestions()
            let found = try best(
                limit,
                of: suggestions,
                prefix: call.arguments[2].array.lowered,
                isFuzzy: isFuzzy,
                call
            )
            call.reply.array(found.count * (1 + (showsScores ? 1 : 0) + (showsPayloads ? 1 : 0)))
            for (suggestion, score) in found {
                call.reply.bulk(suggestion.text)
                if showsScores { call.reply.double(Double(score)) }
                if showsPayloads {
                    (suggestion.payload.isEmpty ? Value.null : .text(suggestion.payload)).write(to: call.reply)
                }
            }
        }
    )

    /// As in Redis, longer texts and typing errors lower the score, and the prefix itself comes first.
    private static func best(_ limit: Int, of suggestions: Suggestions, prefix: [UInt8], isFuzzy: Bool, _ call: Call)
        throws -> [(Suggestions.Suggestion, Float)]
    {
        let chunks = isFuzzy ? suggestions.chunks[...] : suggestions.chunks(beginningWith: prefix)
        try call.prepareToVisit(chunks.reduce(0) { $0 + $1.count } * (isFuzzy ? 1 + prefix.count / 8 : 1))
        var (codes, row) = ([UInt32](), [Int]())
        prefix.withBytes { $0.forEachCharacter { codes.append($0) } }
        var best = TopN<(Suggestions.Suggestion, Float)>(limit: limit) {
            $0.1 != $1.1 ? $0.1 > $1.1 : $0.0.text.lexicographicallyPrecedes($1.0.text)
        }
        for suggestion in chunks.joined() {
            let distance =
                suggestion.lowered.starts(with: prefix)
                ? 0 : isFuzzy ? suggestion.lowered.withBytes { $0.editDistance(to: codes, upTo: 1, &row).ofPrefix } : 2
            guard distance <= 1 else { continue }
            let score =
                suggestion.lowered == prefix ? Double(Int32.max) : Double(suggestion.score) * exp(-2 * Double(distance))
            best.offer(
                (suggestion, Float(score / Double(1 + abs(suggestion.lowered.count - prefix.count)).squareRoot()))
            )
        }
        return best.finish()
    }
}
