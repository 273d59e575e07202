// One field of an index, as FT.CREATE describes it.

internal import ApusCommands
internal import ApusScatterGather

struct Field: Equatable {
    enum Kind: Equatable {
        case text(weight: Double)
        /// Without a separator, a value is one tag.
        case tag(separator: UInt8?, isCaseSensitive: Bool)
        case numeric
        case geo
        case shape(CoordinateSystem)
        case vector(VectorSettings)
    }

    /// The raw values are those in RDB files.
    struct Options: OptionSet {
        let rawValue: Int

        static let sortable = Options(rawValue: 1)
        static let noStem = Options(rawValue: 2)
        static let noIndex = Options(rawValue: 4)
        /// All matchers of PHONETIC are the same one. FT.INFO does not show this option.
        static let phonetic = Options(rawValue: 8)
        /// A sortable text keeps its case.
        static let unnormalized = Options(rawValue: 0x20)
        static let suffixTrie = Options(rawValue: 0x40)
        static let indexEmpty = Options(rawValue: 0x100)
        static let indexMissing = Options(rawValue: 0x200)

        /// In the order of FT.INFO.
        static let names: [(option: Options, name: String)] = [
            (.sortable, "SORTABLE"), (.unnormalized, "UNF"), (.noStem, "NOSTEM"), (.noIndex, "NOINDEX"),
            (.suffixTrie, "WITHSUFFIXTRIE"), (.indexEmpty, "INDEXEMPTY"), (.indexMissing, "INDEXMISSING"),
        ]
    }

    /// The name in queries.
    let name: [UInt8]
    /// The field of a hash, or the path in a JSON document.
    let identifier: [UInt8]
    var kind: Kind
    var options: Options = []

    var isText: Bool { if case .text = kind { true } else { false } }
    var isTag: Bool { if case .tag = kind { true } else { false } }
    var isCaseSensitive: Bool { if case .tag(_, true) = kind { true } else { false } }
    var vector: VectorSettings? { if case .vector(let settings) = kind { settings } else { nil } }
    var coordinateSystem: CoordinateSystem? { if case .shape(let system) = kind { system } else { nil } }

    var typeName: String {
        switch kind {
        case .text: "TEXT"
        case .tag: "TAG"
        case .numeric: "NUMERIC"
        case .geo: "GEO"
        case .shape: "GEOSHAPE"
        case .vector: "VECTOR"
        }
    }

    /// The words of the options that have no argument.
    var flags: [String] {
        (isCaseSensitive ? ["CASESENSITIVE"] : []) + Options.names.filter { options.contains($0.option) }.map(\.name)
    }
}

extension Field {
    init(_ words: inout OptionReader, isJSON: Bool) throws {
        identifier = try words.word(for: "SCHEMA")
        name = words.take("AS") ? try words.word(for: "AS") : identifier
        guard !words.isAtEnd else { throw SearchError("Field `\(name.shown)` does not have a type") }
        switch try words.word(for: "SCHEMA").keyword {
        case "TEXT": kind = .text(weight: 1)
        case "TAG": kind = .tag(separator: isJSON ? nil : UInt8(ascii: ","), isCaseSensitive: false)
        case "NUMERIC": kind = .numeric
        case "GEO": kind = .geo
        case "VECTOR": kind = .vector(try VectorSettings(&words))
        case "GEOSHAPE": kind = .shape(words.take("SPHERICAL") || !words.take("FLAT") ? .spherical : .flat)
        default: throw SearchError("Invalid field type for field `\(name.shown)`")
        }
        while try takeOption(&words) {}
        addImpliedOptions(isJSON: isJSON)
    }

    mutating func addImpliedOptions(isJSON: Bool) {
        if options.contains(.sortable), kind == .numeric || isCaseSensitive || isJSON && vector == nil {
            options.insert(.unnormalized)
        }
    }

    /// Returns false at a word that is no option of this type. It may be the name of the next field.
    private mutating func takeOption(_ words: inout OptionReader) throws -> Bool {
        switch kind {
        case .text where words.take("WEIGHT"): kind = .text(weight: try words.number(for: "WEIGHT"))
        case .text where words.take("PHONETIC"):
            guard ["DM:EN", "DM:FR", "DM:PT", "DM:ES"].contains(try words.word(for: "PHONETIC").keyword) else {
                throw SearchError.badArguments(for: "PHONETIC", "Expected dm:en, dm:fr, dm:pt or dm:es")
            }
            options.insert(.phonetic)
        case .tag(let separator, _) where words.take("CASESENSITIVE"):
            kind = .tag(separator: separator, isCaseSensitive: true)
        case .tag where words.take("SEPARATOR"):
            let word = try words.word(for: "SEPARATOR")
            guard word.count == 1 else {
                throw SearchError("Tag separator must be a single character. Got `\(word.shown)`")
            }
            kind = .tag(separator: word[0] == 0 ? nil : word[0], isCaseSensitive: isCaseSensitive)
        default:
            let keyword = words.keyword
            guard let option = Options.names.first(where: { $0.name == keyword })?.option, allowed.contains(option)
            else {
                return false
            }
            words.skip()
            options.insert(option)
        }
        return true
    }

    private var allowed: Options {
        let common: Options = [.sortable, .unnormalized, .noIndex, .indexMissing]
        return switch kind {
        case .text: common.union([.noStem, .suffixTrie, .indexEmpty])
        case .tag: common.union([.suffixTrie, .indexEmpty])
        case .numeric, .geo, .shape: common
        case .vector: .indexMissing
        }
    }

    /// Whether its first word could be read as an option of the field before it.
    var looksLikeOption: Bool {
        (Options.names.map(\.name) + ["WEIGHT", "PHONETIC", "CASESENSITIVE", "SEPARATOR"]).contains(identifier.keyword)
    }

    /// The words from which `init` makes this field.
    var words: [[UInt8]] {
        var words = [identifier, Array("AS"), name, Array(typeName)]
        switch kind {
        case .text(let weight):
            words += [Array("WEIGHT"), Array("\(weight)")]
            if options.contains(.phonetic) { words += [Array("PHONETIC"), Array("dm:en")] }
        case .shape(let system): words.append(Array(system.name))
        case .tag(let separator, _): words += [Array("SEPARATOR"), [separator ?? 0]]
        case .vector(let settings): words += settings.words.map { Array($0) }
        case .numeric, .geo: break
        }
        // A field from a file may have other flags than `init` gives it.
        var parsed = self
        parsed.options.formIntersection(allowed)
        parsed.addImpliedOptions(isJSON: false)
        return words + parsed.flags.map { Array($0) }
    }
}
