// All that clients have said about an index: FT.CREATE, FT.ALTER, its aliases and its synonyms.

internal import ApusCommands
internal import ApusScatterGather

struct Definition: Equatable {
    /// The raw values are the flags in RDB files. The first four are set there unless the option was given.
    struct Options: OptionSet {
        let rawValue: Int

        static let noOffsets = Options(rawValue: 1)
        static let noFields = Options(rawValue: 2)
        static let noFrequencies = Options(rawValue: 0x10)
        static let noHighlighting = Options(rawValue: 0x40)
        static let manyTextFields = Options(rawValue: 0x80)

        static let names: [(option: Options, name: String)] = [
            (.noFrequencies, "NOFREQS"), (.noFields, "NOFIELDS"), (.noOffsets, "NOOFFSETS"), (.noHighlighting, "NOHL"),
            (.manyTextFields, "MAXTEXTFIELDS"),
        ]
    }

    static let greatestIdleSeconds = 1_000_000_000_000

    let name: [UInt8]
    var isJSON = false
    var prefixes: [[UInt8]] = [[]]
    var filter: [UInt8]?
    var language = Language.english
    var languageField: [UInt8]?
    var score = 1.0
    var scoreField: [UInt8]?
    var payloadField: [UInt8]?
    var options: Options = []
    /// Whether keys that exist when the index is created stay out of it. This does not hold after a restart.
    var skipsInitialScan = false
    /// TEMPORARY: the index and its documents are removed after this time without a use.
    var idleSeconds: Int?
    /// Nil for the usual ones.
    var stopWords: [[UInt8]]?
    var fields: [Field] = []
    /// The groups of each word.
    var synonyms: [[UInt8]: [[UInt8]]] = [:]
    var aliases: [[UInt8]] = []

    var optionNames: [String] { Options.names.filter { options.contains($0.option) }.map(\.name) }

    /// Whether it has an option that version 1.1 of Apus lacks.
    var hasNewerOptions: Bool {
        idleSeconds != nil
            || fields.contains {
                $0.options.contains(.phonetic) || $0.coordinateSystem != nil || $0.vector?.vamana != nil
            }
    }

    /// Whether both make the same index of the same keys.
    func indexesLike(_ other: Definition) -> Bool {
        var other = other
        other.synonyms = synonyms
        other.aliases = aliases
        return self == other
    }

    /// Reads fields up to the end of the words.
    mutating func addFields(_ words: inout OptionReader) throws {
        repeat {
            fields.append(try Field(&words, isJSON: isJSON))
        } while !words.isAtEnd && fields.count <= Schema.fieldLimit
    }

    /// Throws if the definition passes a limit that Redis does not have. A replay and a file ignore these limits.
    func checkLimits() throws {
        guard fields.count(where: \.isText) <= 32 || options.contains(.manyTextFields) else {
            throw SearchError("Cannot add more than 32 TEXT fields to an index without MAXTEXTFIELDS")
        }
        guard name.count <= 256, encoded.count <= 1 << 20 else {
            throw SearchError("ERR The name of an index has at most 256 bytes, and its definition at most 1 MB")
        }
        guard !name.starts(with: IdleVotes.namePrefix) else {
            throw SearchError("ERR This name of an index is reserved")
        }
        for case .text(let weight) in fields.map(\.kind) where !(0...65_535).contains(weight) {
            throw SearchError.badArguments(for: "WEIGHT", "Expected a number from 0 to 65535")
        }
    }
}

extension Definition {
    /// - Parameter words: the arguments of FT.CREATE.
    init(_ words: inout OptionReader) throws {
        self.init(name: try words.word(for: "FT.CREATE"))
        while !words.take("SCHEMA") {
            guard !words.isAtEnd else { throw SearchError("No schema found") }
            try takeOption(&words)
        }
        if fields.isEmpty, words.isAtEnd { throw SearchError("Fields arguments are missing") }
        try addFields(&words)
    }

    private mutating func takeOption(_ words: inout OptionReader) throws {
        let word = try words.word(for: "FT.CREATE")
        let option = word.keyword
        switch option {
        case "ON":
            let type = try words.word(for: option)
            guard type.isWord("HASH") || type.isWord("JSON") else {
                throw SearchError("Invalid rule type: \(type.shown)")
            }
            isJSON = type.isWord("JSON")
        case "PREFIX":
            prefixes = try words.list(for: option)
            if prefixes.isEmpty { prefixes = [[]] }
        case "FILTER": filter = try words.word(for: option)
        case "LANGUAGE":
            guard let named = Language(name: try words.word(for: option)) else { throw SearchError("Invalid language") }
            language = named
        case "LANGUAGE_FIELD": languageField = try words.word(for: option)
        case "SCORE": score = try words.number(for: option)
        case "SCORE_FIELD": scoreField = try words.word(for: option)
        case "PAYLOAD_FIELD": payloadField = try words.word(for: option)
        case "STOPWORDS": stopWords = try words.list(for: option).map(\.lowered)
        case "SKIPINITIALSCAN": skipsInitialScan = true
        // Each segment knows all its documents anyway.
        case "INDEXALL" where words.take("ENABLE") || words.take("DISABLE"): break
        case "ASYNC": break
        case "TEMPORARY":
            let seconds = try words.integer(for: option, in: -1...Self.greatestIdleSeconds)
            idleSeconds = seconds < 0 ? nil : seconds
        default:
            guard let known = Options.names.first(where: { $0.name == option }) else {
                throw SearchError.unknownArgument(word)
            }
            options.insert(known.option)
        }
    }

    /// Commands that create this definition, and index the keys that exist. They do no harm if it exists already.
    var commands: [[[UInt8]]] {
        var create: [[UInt8]] = [Array("FT._CREATEIFNX"), name]
        func add(_ option: String, _ words: [UInt8]?...) {
            if !words.contains(nil) { create += [Array(option)] + words.compactMap { $0 } }
        }
        func add(_ option: String, list: [[UInt8]]?) {
            if let list { create += [Array(option), Array("\(list.count)")] + list }
        }
        add("ON", Array(isJSON ? "JSON" : "HASH"))
        add("PREFIX", list: prefixes)
        add("FILTER", filter)
        add("LANGUAGE", Array(language.name))
        add("LANGUAGE_FIELD", languageField)
        add("SCORE", Array("\(score)"))
        add("SCORE_FIELD", scoreField)
        add("PAYLOAD_FIELD", payloadField)
        add("TEMPORARY", idleSeconds.map { Array("\($0)") })
        add("STOPWORDS", list: stopWords)
        for option in optionNames + ["SCHEMA"] { add(option) }
        var schema = [create]
        for (number, var field) in fields.enumerated() {
            field.addImpliedOptions(isJSON: isJSON)
            if number > 0, field.looksLikeOption {
                schema.append([Array("FT._ALTERIFNX"), name, Array("SCHEMA"), Array("ADD")])
            }
            schema[schema.count - 1] += field.words
        }
        let updates = sortedSynonyms.flatMap { word, groups in
            // The first such word would be the option.
            groups.map { [Array("FT.SYNUPDATE"), name, $0, word] + (word.isWord("SKIPINITIALSCAN") ? [word] : []) }
        }
        return schema + updates + aliases.map { [Array("FT.ALIASUPDATE"), $0, name] }
    }

    var sortedSynonyms: [(word: [UInt8], groups: [[UInt8]])] {
        synonyms.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { ($0.key, $0.value) }
    }
}
