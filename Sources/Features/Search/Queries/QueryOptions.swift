// The options that FT.SEARCH, FT.AGGREGATE and FT.HYBRID have in common.

internal import ApusCommands
internal import ApusScatterGather

struct QueryOptions {
    var settings: SearchSettings
    var parameters: [[UInt8]: [UInt8]] = [:]
    var language: Language
    var isVerbatim = false
    var usesStopWords = true
    /// The TEXT fields of words that name none.
    var fields = FieldMask.max
    var proximity: Proximity?
    var scorer = Scorer.bm25

    init(_ settings: SearchSettings, _ schema: Schema) {
        self.settings = settings
        language = schema.definition.language
    }

    /// Reads one option. Returns false if `option` is none of these.
    mutating func take(_ option: String, _ words: inout OptionReader, _ schema: Schema) throws -> Bool {
        switch option {
        case "DIALECT": settings.dialect = try words.integer(for: option, in: 1...4)
        case "TIMEOUT": settings.timeoutMilliseconds = try words.integer(for: option)
        case "PARAMS": try addParameters(try words.list(for: option))
        case "VERBATIM": isVerbatim = true
        case "NOSTOPWORDS": usesStopWords = false
        case "SCORER": scorer = try Scorer(name: try words.word(for: option))
        case "LANGUAGE":
            guard let named = Language(name: try words.word(for: option)) else { throw SearchError("No such language") }
            language = named
        case "INFIELDS":
            fields = try words.list(for: option).reduce(0) {
                $0 | (schema.number(ofField: $1).map { schema.masks[$0] } ?? 0)
            }
        case "SLOP":
            let slop = try words.integer(for: option, in: -1...Int(Int32.max))
            proximity = Proximity(slop: slop < 0 ? nil : slop, isOrdered: proximity?.isOrdered ?? false)
        case "INORDER": proximity = Proximity(slop: proximity?.slop, isOrdered: true)
        // The total is always exact.
        case "WITHCOUNT", "WITHOUTCOUNT": break
        // Words always stand for their stems, synonyms and sounds, too.
        case "EXPANDER" where words.take("SYNONYM") || words.take("SBSTEM") || words.take("PHONETIC"): break
        case "EXPLAINSCORE", "EXPANDER", "FORMAT", "BM25STD_TANH_FACTOR": throw SearchError.unsupported(option)
        default: return false
        }
        return true
    }

    private mutating func addParameters(_ words: [[UInt8]]) throws {
        guard words.count % 2 == 0 else { throw SearchError("Parameters must be specified in PARAM VALUE pairs") }
        for index in stride(from: 0, to: words.count, by: 2)
        where parameters.updateValue(words[index + 1], forKey: words[index]) != nil {
            throw SearchError("Duplicate parameter `\(words[index].shown)`")
        }
    }
}
